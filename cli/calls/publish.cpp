// `jetway publish`: publishes a value, the lines of stdin, or the data that a service receives.

#include <CLI/CLI.hpp>

#include "cli/calls/payload.h"
#include "cli/calls/service.h"
#include "cli/input.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"

namespace jetway::cli {

namespace {

struct PublishOptions {
    RouterOptions router;
    PayloadOptions payload;
    std::string topic;
    std::string from;
    std::uint64_t count = 1;
    bool has_lines = false;
    bool ends_value = false;
};

// Publishes in batches, and lets the router confirm each one. It takes no more input while many are
// unconfirmed, so the client never has to drop any.
class PublishCommand {
public:
    PublishCommand(client::Client& client, const PublishOptions& options)
        : client_(client),
          runtime_(client.runtime()),
          options_(options),
          signals_(runtime_.loop(), {SIGINT, SIGTERM}, [this](int number) {
              is_stopping_ = true;
              if (!options_.has_lines) {
                  exit_code_ = exit_by_signal + number;
              }
          }) {
        client_.set_events(
            {.refused = [this](const base::Error& why) { on_failure(why); }, .warning = complain});
    }

    int repeat(const base::Bytes& data) {
        for (std::uint64_t left = options_.count; left > 0 && !is_stopping_;) {
            if (!await_room(runtime_.now() + options_.router.timeout)) {
                return fail_unconfirmed();
            }
            for (; left > 0 && !is_stopping_ && client_.unpublished() < window_bytes; --left) {
                publish(data);
            }
            confirm();
        }
        return finish();
    }

    int read_lines() {
        LineInput input(&runtime_.loop(), {.is_raw = options_.payload.raw});
        while (await_room(base::never) && !is_stopping_ && !input.has_ended()) {
            std::optional<LineInput::Line> line;
            runtime_.wait_until(
                [&] { return line || is_stopping_ || (line = input.next()) || input.has_ended(); },
                base::never);
            for (std::size_t batch = 0; line && !is_stopping_;) {
                publish_line(line->text);
                batch += line->text.size() + 1;
                line = batch < batch_bytes ? input.next() : std::nullopt;
            }
            confirm();
            runtime_.loop().run_once(base::Duration::zero());  // a signal ends endless input, too
        }
        if (input.failure()) {
            on_failure(*input.failure());
        }
        return finish();
    }

private:
    static constexpr std::size_t window_bytes = std::size_t{256} << 10U;
    static constexpr std::size_t batch_bytes =
        8'192;  // so many empty lines fit into the client's queue
    static constexpr std::size_t unconfirmed_max = 1'024;

    void publish_line(std::string_view line) {
        ++line_number_;
        line = options_.payload.raw ? line : base::without_mark(line);
        if (const auto data =
                pack_payload(std::string(line), options_.payload.json, options_.payload.raw)) {
            publish(*data);
        } else if (!line.empty()) {
            on_failure({data.error().code,
                        "line " + std::to_string(line_number_) + ": " + data.error().detail});
        }
    }

    void publish(const base::Bytes& data) {
        if (const base::Result<void> taken = client_.publish(
                options_.topic,
                options_.ends_value ? std::nullopt : std::optional<base::ByteView>(data));
            !taken) {
            return on_failure(taken.error());
        }
        has_batch_ = true;
    }

    void confirm() {
        if (!std::exchange(has_batch_, false)) {
            return;
        }
        ++unconfirmed_;
        client_.confirm_published(options_.topic, [this](const base::Result<void>& result) {
            --unconfirmed_;
            if (!result) {
                on_failure(result.error());
            }
        });
    }

    // After a broken connection, the rest still goes to the next router.
    void on_failure(const base::Error& why) {
        if (std::exchange(last_failure_, why.code) != why.code) {
            exit_code_ = fail("publish " + options_.topic, why);
        }
        is_stopping_ = is_stopping_ || why.code != "link-lost";
    }

    bool await_room(base::Instant deadline) {
        return runtime_.wait_until(
            [this] {
                return is_stopping_ ||
                       (client_.unpublished() < window_bytes && unconfirmed_ < unconfirmed_max);
            },
            deadline);
    }

    int finish() {
        const base::Instant deadline = runtime_.now() + options_.router.timeout;
        return runtime_.wait_until([this] { return unconfirmed_ == 0; }, deadline)
                   ? exit_code_
                   : fail_unconfirmed();
    }

    int fail_unconfirmed() const {
        return fail("publish " + options_.topic, {client_.is_open() ? "timeout" : "no-router",
                                                  "no router has confirmed the messages in time"});
    }

    client::Client& client_;
    client::Runtime& runtime_;
    const PublishOptions& options_;
    io::Signals signals_;
    std::uint64_t line_number_ = 0;
    std::size_t unconfirmed_ = 0;  // batches
    bool has_batch_ = false;
    bool is_stopping_ = false;
    std::string last_failure_;
    int exit_code_ = exit_yes;
};

// A job ends when the router has confirmed its message. Until then, the next ones wait in the inbox.
int publish_from_service(const PublishOptions& options) {
    Service service({.router = options.router,
                     .entry = {.name = options.from, .capabilities = {}, .version = {}},
                     .doing = "publishing " + options.topic + ", and listening",
                     .shutdown_timeout = options.router.timeout});
    QueuedOutput output(service.loop());
    int failure = exit_yes;
    const auto end_job = [&](std::uint64_t job, const base::Result<void>& result) {
        service.client().answer(job, result ? base::Result(base::ByteView()) : result.error());
        if (!result) {
            failure = fail("publish " + options.topic, result.error());
            if (failure == exit_not_permitted && !service.is_stopping()) {
                service.stop();
            }
        }
    };
    const int exit_code = service.run([&](const envelope::EnvelopeView& view, std::uint64_t job) {
        client::Client& client = service.client();
        if (!view.error.empty()) {
            fail("an error came from " + std::string(view.source), envelope::error_of(view));
            client.skip(job);
        } else if (!view.stream.empty()) {
            client.answer(job, no_streams("jetway publish"));
        } else if (const auto taken = client.publish(options.topic, view.data); !taken) {
            end_job(job, taken);
        } else {
            client.confirm_published(options.topic, std::bind_front(end_job, job));
        }
    });
    return failure != exit_yes ? failure : exit_code;
}

int run_publish(const PublishOptions& options) {
    if (!options.from.empty()) {
        return publish_from_service(options);
    }
    const base::Result<base::Bytes> data = options.has_lines || options.ends_value
                                               ? base::Result(base::Bytes())
                                               : read_payload(options.payload);
    if (!data) {
        return fail("nothing published", data.error());
    }
    client::Runtime runtime;
    int exit_code = exit_yes;
    const auto client = reach_router(runtime, options.router, exit_code);
    if (!client) {
        return exit_code;
    }
    PublishCommand command(*client, options);
    return options.has_lines ? command.read_lines() : command.repeat(*data);
}

}  // namespace

void add_publish(CLI::App& verb, Context& context) {
    verb.footer(
        "Exit code 0 means that this machine's router has confirmed all messages. It needs no\n"
        "subscriber, and waits for none. The topic's value is gone 10 s after this command "
        "ends.\n\n"
        "--lines and --from go on when the router restarts, and Ctrl-C ends them. The service\n"
        "of --from can be the --reply-to of a call. Errors that it receives go to stderr.\n\n"
        "Examples:\n"
        "  jetway publish temp/kitchen 21.5 --json-data\n"
        "  jetway publish video/door --file frame.jpg --raw\n"
        "  tail -f app.log | jetway publish logs/app --lines\n"
        "  jetway publish order/17 --end\n"
        "  jetway publish video/door --from rendered");
    const auto options = std::make_shared<PublishOptions>();
    verb.add_option("TOPIC", options->topic, "a name, and any number of /part")
        ->required()
        ->check([](const std::string& text) {
            const base::Result<void> checked = client::check_topic(text, false);
            return checked ? std::string() : checked.error().detail;
        });
    add_payload(verb, options->payload);
    verb.add_option("--count", options->count, "how many times to publish it")
        ->type_name("N")
        ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1'000'000'000}));
    verb.add_flag("--lines", options->has_lines, "publish each line of stdin")
        ->excludes("DATA", "--file", "--count");
    verb.add_option("--from", options->from, "attach this service, and publish what it receives")
        ->type_name("SERVICE")
        ->check(service_name_check())
        ->excludes("DATA", "--file", "--count", "--lines", "--json-data", "--raw");
    verb.add_flag("--end", options->ends_value, "end the topic's current value on this machine")
        ->excludes("DATA", "--file", "--count", "--lines", "--json-data", "--raw", "--from");
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_publish(*options); });
}

}  // namespace jetway::cli
