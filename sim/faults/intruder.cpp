#include "sim/faults/intruder.h"

#include "envelope/hello.h"
#include "envelope/packer.h"

namespace jetway::sim {

namespace {

constexpr std::uint8_t nil = 0xc0;           // in msgpack
constexpr std::uint32_t most_answers = 500;  // of an echoing one, so that a run comes to its end
constexpr int requests_at_once = 10;
constexpr base::Duration pause = std::chrono::milliseconds(50);

envelope::ServiceEntry service(std::string name, std::vector<std::string> capabilities = {}) {
    return {.name = std::move(name), .capabilities = std::move(capabilities), .version = {}};
}

}  // namespace

void Intruder::begin(World& world) {
    if (world.connect(host_, router::Entry::local_listener, *this) == 0) {
        return;
    }
    active_ = true;
    world.story(name_ + " bothers " + world.host(host_).name);
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.services.push_back(service(name_));
    base::Bytes body;
    envelope::append_hello(body, hello);
    send(world, envelope::Kind::hello, body);
}

void Intruder::end(World& world) {
    active_ = false;
    world.hang_up(*this);
}

void Intruder::send(World& world, envelope::Kind kind, const base::Bytes& body) {
    base::Bytes frame;
    envelope::append_frame(frame, {.kind = kind, .pin = {}}, body);
    world.send(*this, std::move(frame));
}

// Sends an envelope without `inReplyTo`, also as an answer. That is its mistake.
void Intruder::send_to(World& world, std::string_view destination, base::ByteView data) {
    envelope::EnvelopeFields fields;
    fields.destination = destination;
    fields.reply_to = name_;
    fields.data = data;
    base::Bytes body;
    envelope::append_envelope(body, fields);
    send(world, envelope::Kind::envelope, body);
}

void Intruder::ask_and_attach(World& world) {
    if (!active_ || connection == 0) {
        return;
    }
    base::Bytes request;
    envelope::Packer(request).map(1).text("request").text("history");
    for (const std::string& router : others_) {
        for (int i = 0; i < requests_at_once; ++i) {
            send_to(world, router, request);
        }
    }
    base::Bytes body;
    envelope::append_attach(
        body, {service(name_ + "-" + std::to_string(++attached_), {std::string(2'000, 'x')})});
    send(world, envelope::Kind::attach, body);
    world.at(world.now() + pause, [this, &world] { ask_and_attach(world); });
}

void Intruder::on_bytes(World& world, base::ByteView bytes) {
    reader_.feed(bytes, nullptr, [&](const envelope::Frame& frame) {
        if (frame.kind == envelope::Kind::ping) {
            send(world, envelope::Kind::pong, base::Bytes(frame.body.begin(), frame.body.end()));
        } else if (frame.kind == envelope::Kind::hello && kind_ == Kind::greedy) {
            ask_and_attach(world);
        } else if (frame.kind == envelope::Kind::hello) {
            for (const std::string& other : others_) {
                send_to(world, other, {&nil, 1});
            }
        } else if (frame.kind == envelope::Kind::envelope && kind_ == Kind::echoing) {
            envelope::EnvelopeView view;
            if (envelope::read_envelope(frame.body, view) == nullptr && view.error.empty() &&
                ++answers_ < most_answers) {
                // Not `view.data`: with a service's number in it, this would look like that
                // service's envelope.
                send_to(world, view.answer_to(), {&nil, 1});
            }
        }
        return connection != 0;
    });
}

}  // namespace jetway::sim
