#include "cli/calls/streamed_request.h"

#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <cstring>

#include "cli/calls/piping.h"
#include "cli/mesh_facts.h"
#include "cli/output.h"
#include "router/connections/counters.h"
#include "runtime/client/service_dialler.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::cli {

namespace {

// The call until its handler's HELLO.
class WaitingCall final : public io::StreamHandler {
public:
    explicit WaitingCall(std::unique_ptr<io::Stream> outer)
        : stream(std::make_unique<transport::DataStream>(
              std::move(outer), [this](const envelope::Hello&) { on_joined(); })) {
        stream->carry_parts(show_part);
        stream->set_handler(this);
    }

    void on_read(base::ByteView /*bytes*/, const std::shared_ptr<base::Bytes>& /*owner*/) override {
    }
    void on_writable() override {}
    void on_closed(const base::Error& why) override {
        failure = {"link-lost", why.detail};
        is_sent_back = why.code == "restarting";
    }

    std::unique_ptr<transport::DataStream> stream;
    std::function<void()> on_joined;
    std::optional<base::Error> failure;
    bool is_sent_back = false;
};

// True for the codes of routers and of the client that sound as if no handler had got the call.
bool suggests_not_run(std::string_view code) {
    const router::Refusal refusal = router::refusal_of(code);
    return (refusal != router::Refusal::link_lost && refusal != router::Refusal::timeout) ||
           code == "no-router" || code == "closed";
}

}  // namespace

CancelOnSignal::CancelOnSignal(client::Client& client, std::function<void()> also)
    : exit_(client.runtime().loop(), [this] { raise_pending_signal(); }),
      signals_(client.runtime().loop(), {SIGINT, SIGTERM},
               [this, &client, also = std::move(also)](int signal) {
                   signal_ = signal;
                   client.cancel_handlers();
                   if (also) {
                       also();
                   }
                   exit_.set(client.runtime().loop().now());  // after this turn has written
               }) {}

void CancelOnSignal::raise_pending_signal() const {
    if (signal_ != 0) {
        io::end_by_signal(signal_);
    }
}

int fail_call(const std::string& about, const base::Error& error, bool may_have_run) {
    const int exit_code = fail(about, error);
    if (may_have_run && suggests_not_run(error.code)) {
        complain("the handler may have run, so a retry can repeat its work");
    }
    return exit_code;
}

base::Result<base::Bytes> prepare_streamed_input(const PayloadOptions& options) {
    const bool has_data = options.has_data && options.data != "-";
    if (!has_data && options.json) {
        return base::Error{"usage", "--stream sends its input as bytes; --json-data is for DATA"};
    }
    const bool has_no_input = has_data || (!options.has_data && ::isatty(STDIN_FILENO) == 1);
    if (!options.file.empty() || has_no_input) {
        const std::string path = options.file.empty() ? "/dev/null" : options.file;
        const io::Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
        if (file.get() < 0 || ::dup2(file.get(), STDIN_FILENO) < 0) {
            return base::Error{"usage", "can't read " + path + ": " + std::strerror(errno)};
        }
    }
    return has_data ? read_payload(options) : base::Bytes();
}

namespace {

// Returns the exit code, or nothing if the router restarts before the handler has begun.
std::optional<int> try_streamed(client::Client& client, envelope::EnvelopeFields fields,
                                base::Instant deadline) {
    client::Runtime& runtime = client.runtime();
    const std::string destination(fields.destination);
    const std::string about = "request to " + destination;
    client::RouterAccess access = client.access();
    access.options.timeout = deadline - runtime.now();
    std::optional<WaitingCall> call;
    std::optional<base::Error> refusal;
    const client::ServiceDialler dialler(
        runtime.loop(), std::move(access.router), std::move(access.options),
        client::ServiceDialler::Accepting{destination}, [&](auto stream) {
            stream ? void(call.emplace(std::move(*stream))) : void(refusal = stream.error());
        });
    runtime.wait_until([&] { return call || refusal; }, base::never);
    if (!call) {
        return fail(about, refusal.value_or(base::Error{}));
    }

    fields.stream = dialler.ticket();
    const std::uint64_t id = client.ask(fields, deadline, [&](const auto& answer) {
        // With this error, another handler has got a copy of the request, and is joining.
        if (!answer && answer.error().code != "cancelled") {
            refusal = answer.error();
        }
        return !refusal;
    });
    const CancelOnSignal cancel(client, [&] { client.cancel_handler(destination, id); });
    const transport::DataStream& stream = *call->stream;
    Piping piping(runtime,
                  {.shows_progress = ::isatty(STDERR_FILENO) == 1 && ::isatty(STDOUT_FILENO) == 0,
                   .ends_with_peer = true,
                   .filter = ::isatty(STDOUT_FILENO) == 1 ? data_filter() : nullptr});
    call->on_joined = [&] {
        client.forget(id);
        piping.start(std::move(call->stream));
    };
    runtime.wait_until([&] { return !call->stream || call->failure || refusal; }, base::never);
    if (call->stream) {
        client.forget(id);
        if (call->is_sent_back && !refusal) {
            client.cancel_handler(destination, id);
            return std::nullopt;
        }
        const base::Error error = refusal.value_or(call->failure.value_or(base::Error{}));
        const int exit_code = fail_call(about, error, client.may_have_run());
        print_call_hint(client, destination, error.code);
        return exit_code;
    }
    std::optional<base::Error> broken = piping.run();
    const bool is_handlers_error = broken && stream.has_heard_goodbye();
    if (broken && !is_handlers_error) {
        client.cancel_handler(destination, id);
    }
    if (const std::optional<base::Error> unwritten = piping.finish()) {
        broken = unwritten;
    } else if (broken && !is_handlers_error && !piping.has_failed_here()) {
        broken = {"link-lost", "the stream broke: " + broken->code + ": " + broken->detail};
    }
    return broken ? fail_call(about, *broken, true) : exit_yes;
}

}  // namespace

int request_streamed(client::Client& client, envelope::EnvelopeFields fields,
                     base::Duration timeout) {
    const base::Instant deadline = client.runtime().now() + timeout;
    while (true) {
        if (const std::optional<int> exit_code = try_streamed(client, fields, deadline)) {
            return *exit_code;
        }
    }
}

}  // namespace jetway::cli
