// `jetway listen`, a service that prints what arrives, and `jetway serve`, one that answers.
#include <CLI/CLI.hpp>
#include <csignal>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "base/time.h"
#include "cli/exec_pool.h"
#include "cli/find_router.h"
#include "cli/output.h"
#include "cli/payload.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "envelope/address.h"
#include "faces/console/text.h"
#include "runtime/client/client.h"
#include "runtime/io/signals.h"

namespace jetway::cli {

namespace {

// Offers one service until a signal comes. It waits for its router, at the start and after a restart.
class Service {
public:
    struct Options {
        const RouterOptions& router;
        std::string name;
        std::string doing;  // "serving"
        int concurrency = 1;
        base::Duration time_limit{};  // zero: none
    };

    explicit Service(Options options)
        : options_(std::move(options)),
          deadline_(options_.time_limit == base::Duration::zero()
                        ? base::never
                        : runtime_.now() + options_.time_limit),
          signals_(runtime_.loop(), {SIGINT, SIGTERM}, [this](int) { stop(); }) {}

    io::Loop& loop() { return runtime_.loop(); }
    client::Client& client() { return *client_; }

    // Finishes what has come, and then lets run() return.
    void stop() {
        stopping_ = true;
        if (client_) {
            client_->stop();
        }
    }

    // Returns the exit code.
    int run(client::Client::Handler handler) {
        wait_for_socket();
        int exit_code = exit_yes;
        const auto access = stopping_ ? std::nullopt : find_router(options_.router, exit_code);
        if (!access) {
            return exit_code;
        }
        client_.emplace(runtime_, access->router, access->options);
        if (const base::Result<void> attached = attach(access->router, std::move(handler));
            !attached && !stopping_) {
            return fail_to_connect(access->router, options_.router, attached.error());
        }
        if (!runtime_.wait_until([this] { return client_->has_stopped(); }, deadline_)) {
            complain("timeout: not enough envelopes arrived in time");
            return exit_timeout;
        }
        runtime_.wait_until([this] { return loop().lingering() == 0; },
                            runtime_.now() + std::chrono::milliseconds(500));
        return exit_yes;
    }

private:
    static void say_waiting(const std::string& where) {
        complain("waiting for a router at " + where +
                 ": start one with `jetway run`, or name another with --socket");
    }

    // If no router is named, it can only be found once it has a socket.
    void wait_for_socket() {
        for (bool first = true; !stopping_ && runtime_.now() < deadline_; first = false) {
            const Environment here = read_environment();
            if (!options_.router.socket.empty() || !here.socket_variable.empty() ||
                !here.sockets.empty() || (here.fault && here.fault->code != "ENOENT")) {
                return;
            }
            if (first) {
                say_waiting(here.directory);
            }
            runtime_.wait_until([this] { return stopping_; },
                                runtime_.now() + std::chrono::milliseconds(200));
        }
    }

    // Waits until the router has the name. Fails if waiting wouldn't help.
    base::Result<void> attach(const transport::Target& router, client::Client::Handler handler) {
        envelope::ServiceEntry service;
        service.name = options_.name;
        client_->serve(service, options_.concurrency, std::move(handler),
                       [this](const base::Result<void>& result) { on_attached(result); });
        const base::Error& failure = client_->why_closed();
        const auto is_decided = [&] {
            return attached_ || failure.code == "bad-frame" ||
                   exit_code_of(failure.code) == exit_not_permitted;
        };
        runtime_.wait_until([&] { return attached_ || !failure.code.empty(); }, deadline_);
        if (!is_decided()) {
            say_waiting(router.text() + " (" + failure.detail + ")");
            runtime_.wait_until(is_decided, deadline_);
        }
        return attached_.value_or(failure);
    }

    void on_attached(const base::Result<void>& result) {
        attached_.emplace(result);
        if (result) {
            complain(options_.doing + " as " +
                     envelope::make_address(options_.name, client_->machine_id()));
            client_->set_events({.connected = [] { complain("connected again"); },
                                 .refused = [](const base::Error& why) { fail("refused", why); },
                                 .warning = complain});
        }
    }

    const Options options_;
    client::Runtime runtime_;
    const base::Instant deadline_;
    io::Signals signals_;
    bool stopping_ = false;
    std::optional<base::Result<void>> attached_;
    std::optional<client::Client> client_;
};

struct ListenOptions {
    RouterOptions router;
    std::string name;
    std::uint64_t count = 0;
    base::Duration time_limit{};
    bool json = false;
};

std::string line_of(const envelope::EnvelopeView& view, bool json) {
    if (json) {
        return envelope::write_json(show_envelope(view)) + "\n";
    }
    std::string line = console::printable(view.source) + ": ";
    if (!view.error.empty()) {
        const base::Error error = envelope::error_of(view);
        return line + console::printable("error " + error.code + ": " + error.detail) + "\n";
    }
    line += show_line(view.data);
    if (!view.reply_to.empty() && view.reply_to != view.source) {
        line += "  (reply to " + console::printable(view.reply_to) + ")";
    }
    return line + "\n";
}

int run_listen(const ListenOptions& options) {
    Service service({.router = options.router,
                     .name = options.name,
                     .doing = "listening",
                     .time_limit = options.time_limit});
    std::uint64_t seen = 0;
    return service.run([&](const envelope::EnvelopeView& view, std::uint64_t job) {
        if (++seen > options.count && options.count != 0) {
            service.client().answer(job, base::Error{"no-instance", "the service ends"});
            return;
        }
        service.client().skip(job);
        print(line_of(view, options.json));
        if (seen == options.count) {
            service.stop();
        }
    });
}

}  // namespace

void add_listen(CLI::App& verb, Context& context) {
    verb.footer(
        "Ctrl-C ends it. When the router restarts, it reconnects.\n\n"
        "Examples:\n"
        "  jetway listen display-server\n"
        "  jetway listen display-server --json --count 1 --for 10s");
    const auto options = std::make_shared<ListenOptions>();
    verb.add_option("NAME", options->name, "the name of the service")
        ->required()
        ->check(service_name_check());
    verb.add_option("--count", options->count, "exit after N envelopes")->type_name("N");
    add_duration(verb, "--for", options->time_limit, "exit after this time, with exit code 5")
        ->default_str("");
    verb.add_flag("--json", options->json, "print each envelope as a line of JSON");
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_listen(*options); });
}

namespace {

struct ServeOptions {
    RouterOptions router;
    std::string name;
    bool echo = false;
    ExecOptions exec;
    int jobs = 1;
    bool json = false;
    bool raw = false;
};

base::Result<base::Bytes> pack_output(const base::Bytes& output, const ServeOptions& options) {
    const std::string content(base::as_text(output));
    base::Result<base::Bytes> data =
        pack_payload(content, options.json, options.raw || !console::is_utf8(content));
    if (!data) {
        return base::Error{"failed", "the command's answer can't be sent: " + data.error().detail};
    }
    return data;
}

// Runs the command for one envelope, and answers with its output. An answer gets no answer.
ExecPool::Job command_for(const envelope::EnvelopeView& view, std::uint64_t job,
                          client::Client& client, const ServeOptions& options) {
    const std::string input = show_exactly(view.data);
    const std::string asker(view.answer_to());
    const bool is_answer = view.is_answer();
    return {.input = {input.begin(), input.end()},
            .environment = {{"JETWAY_SOURCE", std::string(view.source)},
                            {"JETWAY_DESTINATION", std::string(view.destination)},
                            {"JETWAY_REPLY_TO", asker}},
            .on_done = [&client, &options, job, asker,
                        is_answer](const base::Result<base::Bytes>& output) {
                if (is_answer) {
                    if (!output) {
                        fail("the command for an answer from " + asker, output.error());
                    }
                    client.skip(job);
                    return;
                }
                const auto data = output ? pack_output(*output, options) : output;
                if (data) {
                    client.answer(job, base::ByteView(*data));
                    return;
                }
                const base::Error& error = data.error();
                complain(error.code + ": " + error.detail + " (asked by " + asker + ")");
                client.answer(job, error);
            }};
}

int run_serve(const ServeOptions& options) {
    Service service({.router = options.router,
                     .name = options.name,
                     .doing = "serving",
                     .concurrency = options.jobs});
    QueuedOutput output(service.loop());
    ExecPool pool(service.loop(), options.exec);
    return service.run([&](const envelope::EnvelopeView& view, std::uint64_t job) {
        if (!view.error.empty()) {
            fail("an error came from " + std::string(view.source), envelope::error_of(view));
        }
        if (!view.error.empty() || (options.echo && view.is_answer())) {
            service.client().skip(job);
        } else if (options.echo) {
            service.client().answer(job, view.data);
        } else if (const base::Result<void> showable = check_showable(view.data); !showable) {
            fail("data from " + std::string(view.source), showable.error());
            service.client().answer(job, showable.error());
        } else {
            pool.start(command_for(view, job, service.client(), options));
        }
    });
}

}  // namespace

void add_serve(CLI::App& verb, Context& context) {
    verb.footer(
        "--exec runs `/bin/sh -c CMD` for each envelope. The command reads the data from\n"
        "stdin and writes the answer to stdout. JETWAY_SOURCE, JETWAY_DESTINATION and\n"
        "JETWAY_REPLY_TO say where the envelope comes from and goes to. If the command fails,\n"
        "the sender gets the error failed. The command also runs for an answer that comes by\n"
        "--reply-to; its output is then discarded.\n\n"
        "The service waits for its router, and reconnects when the router restarts.\n"
        "After SIGTERM or Ctrl-C, it first answers the pending requests.\n\n"
        "Examples:\n"
        "  jetway serve pty-server --echo\n"
        "  jetway serve upper --exec 'tr a-z A-Z'\n"
        "  jetway serve sums --exec 'jq add' --json-data --jobs 8 --limit 2s");
    const auto options = std::make_shared<ServeOptions>();
    verb.add_option("NAME", options->name, "the name of the service")
        ->required()
        ->check(service_name_check());
    CLI::Option_group* how = verb.add_option_group("Answer");
    how->add_flag("--echo", options->echo, "answer with the data that came");
    how->add_option("--exec", options->exec.command, "answer with the output of this command")
        ->type_name("CMD");
    how->require_option(1);
    verb.add_option("--jobs", options->jobs, "how many commands run at once; 1 keeps the order")
        ->type_name("N")
        ->capture_default_str()
        ->check(CLI::Range(1, 1'000));
    add_duration(verb, "--limit", options->exec.time_limit, "how long a command may run");
    CLI::Option* json = verb.add_flag("--json-data", options->json, "the command prints JSON");
    verb.add_flag("--raw", options->raw, "the command prints bytes")->excludes(json);
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_serve(*options); });
}

}  // namespace jetway::cli
