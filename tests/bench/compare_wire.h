// The wire protocols of jetway-compare-load: Jetway's, NATS's, and ZeroMQ's ZMTP 3.0.
#pragma once

#include <algorithm>
#include <charconv>
#include <string>
#include <vector>

#include "envelope/envelope.h"
#include "envelope/frame.h"
#include "envelope/hello.h"
#include "envelope/packer.h"

namespace jetway::bench {

// What stands at the front of the received bytes.
struct Unit {
    std::size_t size = 0;  // 0 if that isn't known yet
    bool is_message = false;
    std::string reply{};  // to a PING
};

struct Wire {
    std::string caller_greeting;
    std::string service_greeting;
    std::size_t skipped = 0;            // so many bytes come before the first unit
    std::vector<std::string> requests;  // they take turns, and have the same size
    std::vector<std::string> answers;   // in the order of the requests
    Unit (*next)(std::string_view bytes) = nullptr;
};

inline std::string frame_of(envelope::Kind kind, base::ByteView body) {
    base::Bytes frame;
    envelope::append_frame(frame, {.kind = kind, .pin = {}}, body);
    return std::string(base::as_text(frame));
}

inline std::string hello_frame(const std::vector<std::string>& services) {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    for (const std::string& name : services) {
        hello.services.push_back({.name = name, .capabilities = {}, .version = {}});
    }
    base::Bytes body;
    envelope::append_hello(body, hello);
    return frame_of(envelope::Kind::hello, body);
}

inline std::string envelope_frame(envelope::EnvelopeFields fields, base::ByteView payload) {
    base::Bytes data;
    envelope::Packer(data).binary(payload);
    fields.data = data;
    base::Bytes body;
    envelope::append_envelope(body, fields);
    return frame_of(envelope::Kind::envelope, body);
}

inline Unit next_frame(std::string_view text) {
    if (text.size() < envelope::header_size) {
        return {};
    }
    const base::ByteView bytes = base::as_bytes(text);
    const auto kind = static_cast<envelope::Kind>(bytes[4]);
    Unit unit{std::size_t{4} + base::read_be<std::uint32_t>(bytes.data()),
              kind == envelope::Kind::envelope};
    if (kind == envelope::Kind::ping && unit.size <= bytes.size()) {
        unit.reply =
            frame_of(envelope::Kind::pong, bytes.first(unit.size).subspan(envelope::header_size));
    }
    return unit;
}

struct JetwayLoad {
    std::size_t size = 64;
    bool wants_answer = true;
    std::size_t services = 1;  // names of the receiver, up to 10
    std::string far = "a";     // its machine; the caller is at `a`
    // The answers go to another service at `a`, which shares the caller's connection.
    bool is_hairpin = false;
    // So many ids take turns, up to 128. A policy that counts requests needs different ones.
    std::size_t ids = 1;
};

inline Wire jetway_wire(const JetwayLoad& load) {
    const base::Bytes payload(load.size, 0x5a);
    const std::string caller = "caller@a";
    const std::string answer_to = load.is_hairpin ? "result@a" : caller;
    std::vector<std::string> names(load.services, "service-");
    for (std::size_t i = 0; i < names.size(); ++i) {
        names[i] += std::to_string(i);
    }
    const std::string service = names.front() + "@" + load.far;
    Wire wire;
    for (std::size_t i = 0; i < std::max(names.size(), load.ids); ++i) {
        const base::Bytes id{static_cast<std::uint8_t>(load.ids == 1 ? 1 : i)};
        envelope::EnvelopeFields request;
        request.source = caller;
        request.destination = names[i % names.size()];
        request.reply_to = load.is_hairpin ? std::string_view(answer_to) : std::string_view();
        request.id = load.wants_answer ? base::ByteView(id) : base::ByteView();
        wire.requests.push_back(envelope_frame(request, payload));
        envelope::EnvelopeFields answer;
        answer.source = service;
        answer.destination = answer_to;
        answer.in_reply_to = id;
        wire.answers.push_back(envelope_frame(answer, payload));
    }
    wire.caller_greeting = hello_frame({"caller", "result"});
    wire.service_greeting = hello_frame(names);
    wire.next = next_frame;
    return wire;
}

inline Wire nats_wire(std::size_t size, bool wants_answer) {
    const std::string rest = std::to_string(size) + "\r\n" + std::string(size, 'Z') + "\r\n";
    const std::string connect = "CONNECT {\"verbose\":false}\r\nSUB ";
    return {.caller_greeting = connect + "caller 1\r\n",
            .service_greeting = connect + "service-0 1\r\n",
            .requests = {(wants_answer ? "PUB service-0 caller " : "PUB service-0 ") + rest},
            .answers = {"PUB caller " + rest},
            .next = [](std::string_view bytes) -> Unit {
                const std::size_t end = bytes.find('\r');
                if (end == std::string_view::npos) {
                    return {};
                }
                if (!bytes.starts_with("MSG")) {
                    return {end + 2, false, bytes.starts_with("PING") ? "PONG\r\n" : ""};
                }
                std::size_t length = 0;
                std::from_chars(&bytes[bytes.rfind(' ', end) + 1], &bytes[end], length);
                return {end + length + 4, true};
            }};
}

inline Wire zeromq_wire(std::size_t size) {
    constexpr unsigned is_long = 2;
    constexpr unsigned is_command = 4;
    std::string greeting("\xff\0\0\0\0\0\0\0\0\x7f\3\0NULL", 16);
    greeting.resize(64);
    greeting += std::string("\4\x1c\5READY\x0bSocket-Type\0\0\0\6DEALER", 30);
    base::Bytes message(size < 256 ? 2 : 9);
    if (size < 256) {
        message[1] = static_cast<std::uint8_t>(size);
    } else {
        message[0] = is_long;
        base::write_be<std::uint64_t>(&message[1], size);
    }
    message.resize(message.size() + size, 0x5a);
    return {.caller_greeting = greeting,
            .service_greeting = greeting,
            .skipped = 64,
            .requests = {std::string(base::as_text(message))},
            .answers = {std::string(base::as_text(message))},
            .next = [](std::string_view text) -> Unit {
                const base::ByteView bytes = base::as_bytes(text);
                if (bytes.size() < 9) {
                    return {};
                }
                return {(bytes[0] & is_long) != 0 ? 9 + base::read_be<std::uint64_t>(&bytes[1])
                                                  : std::size_t{2} + bytes[1],
                        (bytes[0] & is_command) == 0};
            }};
}

}  // namespace jetway::bench
