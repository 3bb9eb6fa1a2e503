#include "cli/console/client_host.h"

#include <nlohmann/json.hpp>

#include "cli/output.h"
#include "cli/queued_output.h"
#include "envelope/frame.h"

namespace jetway::cli {

using envelope::Json;

std::uint64_t send_request(client::Client& client, const console::Request& request,
                           base::Duration timeout, OnJsonAnswer on_answer) {
    const std::string destination = request.destination();
    const base::Bytes data = request.packed();
    envelope::EnvelopeFields fields;
    fields.destination = destination;
    fields.reply_to = request.reply_to;
    fields.data = data;
    if (!on_answer) {
        client.send(fields);
        return 0;
    }
    return client.ask(
        fields, client.runtime().loop().now() + timeout,
        [on_answer = std::move(on_answer)](const base::Result<envelope::EnvelopeView>& answer) {
            return answer ? on_answer(envelope::answer_of(*answer), answer->source)
                          : on_answer(answer.error(), {});
        },
        request.traced ? envelope::flag::trace : std::uint8_t{0});
}

ClientHost::ClientHost(client::Client& client, Options options)
    : client_(client), options_(std::move(options)) {
    if (options_.machine.empty()) {
        options_.machine = client.machine_id();
    }
}

ExitCode ClientHost::run(console::Command& command) {
    command_ = &command;
    command.start(*this);
    std::optional<ReaderWatch> reader;
    if (!command.title().empty()) {  // a command that changes something goes on without a reader
        reader.emplace(client_.runtime().loop());
    }
    const auto is_in_vain = [&reader] { return reader && reader->is_gone(); };
    while (!finished_ && !is_in_vain()) {
        told_ = false;
        client_.runtime().wait_until([&] { return told_ || !client_.is_open() || is_in_vain(); },
                                     command.wake_at());
        if (!finished_ && !client_.is_open()) {
            const base::Error& why = client_.why_closed();
            return complained_ ? exit_code_of(why.code) : cli::fail("the router is gone", why);
        }
        if (!finished_ && command.wake_at() <= now()) {
            command.on_time(*this);
        }
    }
    return exit_code_;
}

std::uint64_t ClientHost::ask(console::Request request) {
    const base::Duration timeout =
        request.timeout > base::Duration::zero() ? request.timeout : options_.timeout;
    const auto id = std::make_shared<std::uint64_t>(0);
    const bool many = request.many;
    const bool to_router = request.to.empty();
    const bool is_change = request.changes_router();
    *id = send_request(
        client_, request, timeout,
        [this, host = std::weak_ptr<const bool>(here_), id, many, to_router, is_change](
            const base::Result<Json>& answer, std::string_view source) {
            if (host.expired()) {
                return false;
            }
            if (is_change && !answer && answer.error().code == "timeout") {
                on_answer(*id,
                          base::Error{"timeout", answer.error().detail +
                                                     ", but the change may still take effect"},
                          source);
                return false;
            }
            const bool wrong = to_router && answer && !answer->is_object();
            on_answer(*id,
                      wrong ? base::Error{"bad-data", std::string(source) +
                                                          " answered with something that is no "
                                                          "object"}
                            : answer,
                      source);
            return many && !finished_;
        });
    return *id;
}

void ClientHost::send(console::Request request) {
    // run() notices a lost connection.
    send_request(client_, request, options_.timeout, {});
}

void ClientHost::on_answer(std::uint64_t id, const base::Result<Json>& answer,
                           std::string_view source) {
    if (!finished_) {
        source_ = source;
        command_->on_answer(*this, id, answer);
        source_.clear();
        told_ = true;
    }
}

void ClientHost::print(const std::string& text) {
    cli::print(text);
}

void ClientHost::print_progress(const std::string& line) {
    cli::complain(line);
}

void ClientHost::count_lost_events(std::uint64_t count) {
    if (count > 0) {
        cli::complain(std::to_string(count) + " events came too fast and were missed");
    }
}

void ClientHost::complain(const std::string& about, const base::Error& error) {
    complained_ = true;
    cli::fail(about, error);
}

void ClientHost::finish(std::string_view code) {
    finished_ = true;
    exit_code_ = exit_code_of(code);
}

}  // namespace jetway::cli
