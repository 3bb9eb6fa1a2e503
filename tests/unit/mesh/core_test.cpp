// The core without any feature. This program links all of jetway_mesh, and no library above it.
#include <doctest/doctest.h>

#include <list>

#include "envelope/packer.h"
#include "tests/unit/mesh/machine.h"

namespace jetway::router {
namespace {

using envelope::Kind;

struct Client {
    void say(Kind kind, base::ByteView body) const {
        base::Bytes bytes;
        envelope::append_frame(bytes, {.kind = kind, .pin = {}}, body);
        machine.on_bytes(id, bytes);
    }

    void send(std::string_view destination, const std::string& text) const {
        base::Bytes data;
        envelope::Packer(data).text(text);
        envelope::EnvelopeFields fields;
        fields.destination = destination;
        fields.data = data;
        base::Bytes body;
        envelope::append_envelope(body, fields);
        say(Kind::envelope, body);
    }

    void read() {
        reader.feed(machine.take_output(id), nullptr, [this](const envelope::Frame& frame) {
            is_held = frame.kind == Kind::hold || (is_held && frame.kind != Kind::resume);
            if (envelope::EnvelopeView view; frame.kind == Kind::envelope &&
                                             envelope::read_envelope(frame.body, view) == nullptr) {
                // The first byte of a short text is its length.
                got.emplace_back(view.error.empty()
                                     ? std::string(base::as_text(view.data).substr(1))
                                     : envelope::read_error(view.error).code);
            }
            return true;
        });
    }

    Machine& machine;
    TerminalId id;
    envelope::FrameReader reader{std::uint32_t{1} << 20U};
    bool is_reading = true;
    bool is_held = false;
    std::vector<std::string> got{};  // texts, and the codes of errors
};

// a ── b ── c
struct ThreeMachines {
    struct Link {
        Machine& from;
        Machine& to;
        TerminalId dialled = from.dial();
        TerminalId accepted = to.accept(Entry::network_listener);
    };

    static Options options_of(const std::string& machine, const std::string& next) {
        Options options;
        options.machine = machine;
        options.terminal.queue = std::size_t{256} << 10U;
        if (!next.empty()) {
            options.links.push_back({.name = "to-" + next, .peer = next, .address = next});
        }
        return options;
    }

    Client& attach(Machine& machine, const std::string& service) {
        Client& client =
            clients.emplace_back(Client{machine, machine.accept(Entry::local_listener)});
        envelope::Hello hello;
        hello.protocol = {envelope::protocol_version};
        hello.services.push_back({.name = service, .capabilities = {}, .version = {}, .weight = 1});
        base::Bytes body;
        envelope::append_hello(body, hello);
        client.say(Kind::hello, body);
        pass(50);
        return client;
    }

    void pass(int turns) {
        for (; turns > 0; --turns) {
            now += std::chrono::milliseconds(5);
            for (Machine* machine : {&a, &b, &c}) {
                machine->turn();
            }
            for (const Link& link : links) {
                link.to.on_bytes(link.accepted, link.from.take_output(link.dialled));
                link.from.on_bytes(link.dialled, link.to.take_output(link.accepted));
            }
            for (Client& client : clients) {
                if (client.is_reading) {
                    client.read();
                }
            }
        }
    }

    base::Instant now{std::chrono::seconds(100)};
    Machine a{options_of("a", "b"), now};
    Machine b{options_of("b", "c"), now};
    Machine c{options_of("c", ""), now};
    std::vector<Link> links{{a, b}, {b, c}};
    std::list<Client> clients;
    Client& sender = attach(a, "sender");
};

using Texts = std::vector<std::string>;

TEST_SUITE("mesh") {
    TEST_CASE_FIXTURE(ThreeMachines, "an envelope is delivered at its own machine") {
        const Client& printer = attach(a, "printer");
        sender.send("printer", "hello");
        pass(1);
        CHECK(printer.got == Texts{"hello"});
        CHECK(a.counters().forwarded == 0);
    }

    TEST_CASE_FIXTURE(ThreeMachines, "an envelope follows the route that gossip has found") {
        const Client& printer = attach(c, "printer");
        sender.send("printer", "hello");
        pass(3);
        CHECK(printer.got == Texts{"hello"});
        CHECK(b.counters().forwarded == 1);
    }

    TEST_CASE_FIXTURE(ThreeMachines, "an envelope to nobody is refused") {
        sender.send("nobody", "hello");
        pass(1);
        CHECK(sender.got == Texts{"no-route"});
    }

    TEST_CASE_FIXTURE(ThreeMachines,
                      "a service that doesn't read holds its sender, and loses nothing") {
        Client& printer = attach(c, "printer");
        printer.is_reading = false;
        std::size_t sent = 0;
        for (; !sender.is_held && sent < 1'000; ++sent) {
            sender.send("printer", std::string(2'000, 'x'));
            pass(1);
        }
        CHECK(sender.is_held);
        printer.is_reading = true;
        pass(50);
        CHECK_FALSE(sender.is_held);
        CHECK(printer.got.size() == sent);
        CHECK(sender.got.empty());
    }
}

}  // namespace
}  // namespace jetway::router
