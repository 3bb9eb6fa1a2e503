#include "runtime/daemon/in_process.h"

#include <limits>
#include <random>

#include "envelope/address.h"
#include "envelope/call_id.h"
#include "envelope/packer.h"

namespace jetway::daemon {

InProcessClient::InProcessClient(Carriers& carriers, std::vector<envelope::ServiceEntry> services,
                                 OnEnvelope on_envelope)
    : carriers_(carriers),
      on_envelope_(std::move(on_envelope)),
      reader_(std::numeric_limits<std::uint32_t>::max()) {
    envelope::Hello hello;
    hello.services = std::move(services);
    greet({.peer_address = "in this process", .in_process = true}, std::move(hello));
}

InProcessClient::InProcessClient(Carriers& carriers, router::Arrival arrival,
                                 const std::string& token, OnEnvelope on_envelope)
    : carriers_(carriers),
      on_envelope_(std::move(on_envelope)),
      reader_(std::numeric_limits<std::uint32_t>::max()) {
    envelope::Hello hello;
    hello.token = token;
    greet(std::move(arrival), std::move(hello));
}

InProcessClient::InProcessClient(Carriers& carriers, Handlers handlers)
    : carriers_(carriers),
      on_envelope_(std::move(handlers.on_envelope)),
      on_cancel_(std::move(handlers.on_cancel)),
      on_hold_(std::move(handlers.on_hold)),
      reader_(std::numeric_limits<std::uint32_t>::max()) {
    envelope::Hello hello;
    hello.calls = true;
    hello.backlog = on_hold_ != nullptr;
    router::Arrival arrival{.peer_address = "in this process", .in_process = true};
    arrival.settles_messages = handlers.settles_messages;
    greet(std::move(arrival), std::move(hello));
}

void InProcessClient::attach(const envelope::ServiceEntry& service) {
    base::Bytes body;
    envelope::Packer packer(body);
    envelope::append_services(packer.map(1).text("services"), {service});
    give(envelope::Kind::attach, body);
}

void InProcessClient::detach(const std::string& service) {
    base::Bytes body;
    envelope::Packer(body).map(1).text("services").array(1).text(service);
    give(envelope::Kind::detach, body);
}

void InProcessClient::greet(router::Arrival arrival, envelope::Hello hello) {
    id_ = carriers_.router().accepted(std::move(arrival), carriers_.loop().now());
    if (id_ == 0) {
        why_closed_ = "the router has too many terminals";
        return;
    }
    std::random_device device;
    last_call_ = (std::uint64_t{device()} << 20U) + device();
    carriers_.attach_in_process(id_, this);
    hello.protocol = {envelope::protocol_version};
    base::Bytes body;
    envelope::append_hello(body, hello);
    give(envelope::Kind::hello, body);
    carriers_.turn();
}

InProcessClient::~InProcessClient() {
    if (is_open()) {
        carriers_.lost(id_, "the service ended");
    }
}

void InProcessClient::give(envelope::Kind kind, base::ByteView body, std::uint8_t flags) {
    base::Bytes frame;
    envelope::append_frame(frame, {.kind = kind, .flags = flags, .hops = 0, .pin = {}}, body);
    carriers_.router().on_bytes(id_, frame, nullptr, carriers_.loop().now());
}

base::Result<void> InProcessClient::send(const envelope::EnvelopeFields& fields,
                                         std::uint8_t flags) {
    if (!is_open()) {
        return base::Error{"closed", why_closed_};
    }
    base::Bytes body;
    envelope::append_envelope(body, fields);
    // Ids here count from 1, and the next router may give out the same address.
    if (envelope::EnvelopeView view;
        (!fields.id.empty() || !fields.reply_to.empty()) &&
        envelope::split_address(fields.destination).service != "router" &&
        envelope::read_envelope(body, view) == nullptr) {
        base::Bytes number;
        envelope::Packer(number).number(++last_call_);
        body = envelope::with_call_key(body, view, number);
    }
    give(envelope::Kind::envelope, body, flags);
    carriers_.turn();
    return {};
}

void InProcessClient::cancel(std::string_view destination, base::ByteView id) {
    if (is_open()) {
        envelope::EnvelopeFields fields;
        fields.destination = destination;
        fields.id = id;
        base::Bytes body;
        envelope::append_envelope(body, fields);
        give(envelope::Kind::cancel, body);
        carriers_.turn();
    }
}

void InProcessClient::take(terminal::OutputQueue& output) {
    const std::size_t bytes = output.waiting();
    const std::vector<base::Chunk> chunks = output.take();
    output.written(bytes);
    for (const base::Chunk& chunk : chunks) {
        reader_.feed(chunk.view(), nullptr, [this](const envelope::Frame& frame) {
            if (frame.kind == envelope::Kind::hello) {
                if (const base::Result<envelope::Hello> hello =
                        envelope::read_hello(frame.body, 0)) {
                    address_ = hello->address;
                }
            } else if (frame.kind == envelope::Kind::goodbye) {
                why_closed_ = envelope::read_goodbye(frame.body).message;
            } else if (frame.kind == envelope::Kind::ping) {
                give(envelope::Kind::pong, frame.body);
            } else if (frame.kind == envelope::Kind::cancel && on_cancel_) {
                envelope::EnvelopeView view;
                static_cast<void>(
                    envelope::read_envelope(frame.body, view));  // it has no destination
                on_cancel_(view);
            } else if (on_hold_ && (frame.kind == envelope::Kind::hold ||
                                    frame.kind == envelope::Kind::resume)) {
                on_hold_(frame);
            } else if (frame.kind == envelope::Kind::envelope) {
                report_to_ = (frame.flags & envelope::flag::settles) != 0
                                 ? carriers_.router().take_report(id_)
                                 : router::ReportTo{};
                envelope::EnvelopeView view;
                if (envelope::read_envelope(frame.body, view) == nullptr) {
                    frame_ = &frame;
                    on_envelope_(view);
                }
            }
            return true;
        });
    }
}

void InProcessClient::on_closed() {
    id_ = 0;
    if (why_closed_.empty()) {
        why_closed_ = "the router closed this terminal";
    }
}

}  // namespace jetway::daemon
