// `jetway watch`: tells a program which instances of a service can be used, whenever that changes.
#include <CLI/CLI.hpp>
#include <csignal>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "cli/calls/exec_pool.h"
#include "cli/find_router.h"
#include "cli/options.h"
#include "cli/output.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "envelope/json.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "runtime/client/client.h"
#include "runtime/client/subscribe.h"
#include "runtime/io/loop/signals.h"

namespace jetway::cli {

namespace {

using envelope::Json;

constexpr base::Duration first_pause = std::chrono::seconds(1);
constexpr base::Duration longest_pause = std::chrono::seconds(30);

struct WatchOptions {
    RouterOptions router;
    std::string service;
    ExecOptions exec;
    bool once = false;
};

class Watch {
public:
    Watch(const WatchOptions& options, const RouterAccess& access)
        : options_(options),
          access_(access),
          signals_(runtime_.loop(), {SIGINT, SIGTERM}, [this](int) { ended_ = true; }),
          pool_(runtime_.loop(), options.exec),
          router_(runtime_, access.router, access.options) {}

    // Ends after a signal, or with --once. Until then it asks again and runs the
    // command again when something has failed.
    int run() {
        base::Duration pause = first_pause;
        std::string complained;  // the code of the last error
        while (!ended_) {
            const base::Result<void> done = tell_next();
            if (done) {
                complained.clear();
                pause = first_pause;
                ended_ = ended_ || options_.once;
                continue;
            }
            if (std::exchange(complained, done.error().code) != done.error().code) {
                complain("watch " + options_.service + ": " + done.error().code + ": " +
                         done.error().detail + "; trying again until it works");
            }
            wait_until([] { return false; }, runtime_.now() + pause);
            pause = base::next_backoff(pause, first_pause, longest_pause);
        }
        return exit_yes;
    }

private:
    // Also returns after a signal.
    void wait_until(const std::function<bool()>& done, base::Instant deadline) {
        runtime_.wait_until(
            [&] {
                ended_ |=
                    options_.exec.command.empty() && (reader_.is_gone() || output_.has_dropped());
                return ended_ || done();
            },
            deadline);
    }

    // Waits until the instances are other ones than last time, and tells them.
    base::Result<void> tell_next() {
        wait_until([this] { return router_.is_open(); }, runtime_.now() + first_pause);
        if (!router_.is_open() && !router_.why_closed().code.empty()) {
            return router_.why_closed();
        }
        const base::Instant asked = runtime_.now();
        const auto found = ask();
        if (!found || ended_) {
            return found ? base::Result<void>() : found.error();
        }
        const std::uint64_t revision = console::number_at(*found, "revision");
        if (told_ == revision) {
            // A router with too many such requests answers at once.
            wait_until([] { return false; }, asked + first_pause);
            return {};
        }
        const base::Result<void> done = tell(*found);
        if (done) {
            told_ = revision;
            // A slow reader misses changes in between, but never the last one.
            wait_until([this] { return output_.is_flushed(); }, base::never);
        }
        return done;
    }

    base::Result<Json> ask() {
        std::optional<base::Result<Json>> answer;
        const auto sent = client::subscribe(
            router_, options_.service, told_, runtime_.now(), access_.options.timeout,
            [&answer](base::Result<Json> result) { answer.emplace(std::move(result)); });
        wait_until([&answer] { return answer.has_value(); }, base::never);
        router_.forget(sent);
        return answer.value_or(Json());
    }

    base::Result<void> tell(const Json& found) {
        const std::string line = console::json_line(found) + "\n";
        if (options_.exec.command.empty()) {
            print(line);
            return {};
        }
        std::optional<base::Result<base::Bytes>> output;
        pool_.start({.input = {line.begin(), line.end()},
                     .environment = {{"JETWAY_SERVICE", options_.service}},
                     .on_done = [&output](auto result) { output.emplace(std::move(result)); }});
        wait_until([&output] { return output.has_value(); }, base::never);
        if (!output) {
            return {};
        }
        if (!*output) {
            return output->error();
        }
        print(data_filter()(base::as_text(**output)));
        return {};
    }

    const WatchOptions& options_;
    const RouterAccess& access_;
    bool ended_ = false;
    client::Runtime runtime_;
    QueuedOutput output_{runtime_.loop()};
    ReaderWatch reader_{runtime_.loop()};
    io::Signals signals_;
    ExecPool pool_;
    client::Client router_;
    std::optional<std::uint64_t> told_;  // the revision of the instances
};

}  // namespace

void add_watch(CLI::App& verb, Context& context) {
    verb.footer(
        "Prints a line of JSON at the start and after each change. With --exec, the command gets\n"
        "the line as its input. If the command fails, it runs again after a while.\n"
        "`instances` has those that are healthy and can be reached. Ctrl-C ends it.\n\n"
        "Examples:\n"
        "  jetway watch web\n"
        "  jetway watch web --exec './write-config.py && systemctl reload haproxy'");
    const auto options = std::make_shared<WatchOptions>();
    verb.add_option("SERVICE", options->service, "the name of the service")
        ->required()
        ->check(service_name_check());
    verb.add_option("--exec", options->exec.command, "the command to run, for /bin/sh")
        ->type_name("CMD");
    verb.add_flag("--once", options->once, "exit after the first line");
    add_router_options(verb, options->router);
    verb.callback([options, &context] {
        int exit_code = exit_yes;
        const std::optional<RouterAccess> access = find_router(options->router, exit_code);
        context.exit_code = access ? Watch(*options, *access).run() : exit_code;
    });
}

}  // namespace jetway::cli
