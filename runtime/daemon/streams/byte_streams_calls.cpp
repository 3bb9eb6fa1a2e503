// The part of ByteStreams for streamed calls. The handler opens the stream, back to its caller. So the
// request alone chooses the instance, with all rules and policies.
#include "base/hex.h"
#include "runtime/daemon/streams/byte_streams.h"
#include "runtime/io/issuer.h"

namespace jetway::daemon {

namespace {
constexpr std::size_t ticket_secret_size = 16;
}  // namespace

void ByteStreams::await_handler(const router::Router::Connect& asked,
                                std::unique_ptr<transport::DataStream> caller) {
    if (const std::optional<base::Error> why = why_no_place(asked.owner)) {
        ++refused_;
        return caller->reset(*why);
    }
    const router::Options& options = carriers_.router().options();
    const std::string_view named = envelope::split_address(asked.service).service;
    const router::ServiceEntry* service = carriers_.router().table().service(named);
    // A capability or a rule can lead to a protected service.
    const bool may_lead_elsewhere =
        named.starts_with('?') || (service != nullptr && !service->policy->rules.empty());
    const std::string secret = base::to_hex(io::random_secret(ticket_secret_size));
    envelope::Hello hello = asked.hello;
    hello.address =
        envelope::Ticket{.is_protected = options.access.protects(named) ||
                                         (may_lead_elsewhere && !options.access.empty()),
                         .secret = secret,
                         .service = envelope::valid_name(named) ? named : "call",
                         .machine = options.machine}
            .text();
    caller->say_hello(hello);
    waiting_callers_.add(hello.address, asked.owner, std::move(caller));
}

void ByteStreams::join_caller(std::unique_ptr<StreamSocket> handler, const envelope::Ticket& ticket,
                              const std::string& owner) {
    const base::Result<StreamId> stream =
        open({.service = std::string(ticket.service),
              .owner = owner,
              .machine = std::string(ticket.machine),
              .opened_here = true,
              .is_protected = ticket.is_protected,
              .is_call = true},
             {.service = std::string(ticket.service), .address = ticket.text(), .from = owner},
             *handler);
    if (!stream) {
        ++refused_;
        report("stream refused", std::string(ticket.service), owner, stream.error());
        return handler->reset(stream.error());
    }
    handler->join(streams_of(*stream), *stream, false);
    programs_.at(*stream).socket = std::move(handler);
    begin_metering(programs_.at(*stream));
}

void ByteStreams::accept_handler(const Asked& asked, const envelope::Ticket& ticket) {
    Program program{.service = std::string(ticket.service),
                    .owner = {},
                    .machine = asked.machine,
                    .is_protected = asked.is_protected,
                    .is_call = true};
    streams::Streams& mesh = streams_for(asked.is_protected);
    const router::Refused why =
        ticket.is_protected && !asked.is_protected
            ? envelope::needs_tunnel(ticket.service, carriers_.router().options().machine)
            : why_forbidden(program);
    if (why) {
        ++refused_;
        return mesh.reset(asked.stream, {"forbidden", *why});
    }
    WaitingCallers::Caller caller = waiting_callers_.take(ticket.text());
    if (!caller.socket) {
        return mesh.reset(asked.stream, {"cancelled", "the caller no longer waits"});
    }
    program.owner = std::move(caller.owner);
    programs_.emplace(asked.stream, std::move(program));
    accept(asked.stream, std::move(caller.socket));
}

}  // namespace jetway::daemon
