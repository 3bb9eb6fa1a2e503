// The protocol without a socket: these tests play the router, and set the time.
#include <doctest/doctest.h>
#include <jetway/detail/protocol.h>

#include "router_hello.h"

using jetway::Duration;
using jetway::JetwayError;
using jetway::Value;
using namespace jetway::detail;
using namespace std::chrono_literals;

namespace {

struct Harness {
    Protocol protocol{
        {},
        {[this](const std::string& address) { said.push_back("connected " + address); },
         [this](const Incoming& incoming) {
             said.push_back("envelope " + incoming.envelope.destination);
         },
         [this](const JetwayError& error) { said.push_back("refused " + error.code); },
         [](int, const std::string&) {}}};
    Time now = Clock::now();
    std::vector<std::string> said;
    std::map<std::string, std::string> ended;  // the calls, and their errors

    // All frames that the client writes now.
    std::vector<std::pair<FrameKind, Value>> written() {
        FrameReader reader;
        while (true) {
            const auto [bytes, size] = protocol.output(now);
            if (size == 0) {
                break;
            }
            reader.add(bytes, size);
            protocol.written(size);
        }
        std::vector<std::pair<FrameKind, Value>> frames;
        for (Frame frame; reader.next(frame);) {
            frames.emplace_back(frame.kind, Unpacker(frame.body).value());
        }
        return frames;
    }

    void receive(FrameKind kind, const Value& body) {
        jetway::Bytes bytes;
        write_frame(bytes, kind, pack(body));
        protocol.received(bytes.data(), bytes.size(), now);
    }

    void greet() {
        protocol.connected(now);
        written();
        receive(FrameKind::hello, router_hello("client-1@a", 1000));
    }

    // The envelopes among them.
    Value::Array envelopes() {
        Value::Array all;
        for (const auto& [kind, body] : written()) {
            if (kind == FrameKind::envelope) {
                all.push_back(body);
            }
        }
        return all;
    }

    void call(const std::string& name, const std::string& destination, const Value& data = {},
              Call::Kind kind = Call::Kind::request) {
        Call call;
        call.kind = kind;
        call.destination = destination;
        call.timeout = 1s;
        call.done = [this, name](const Outcome& outcome) {
            ended[name] = outcome.error ? outcome.error->code : "ok";
        };
        pack_fields(call, {}, nullptr, data);
        protocol.calls().start(std::move(call), now);
    }

    void wait(Duration time) {
        now += time;
        protocol.tick(now);
    }
};

}  // namespace

TEST_CASE_FIXTURE(Harness,
                  "a call waits for the router's HELLO, and tells how long it still waits") {
    protocol.connected(now);
    call("a", "adder", 1);
    auto frames = written();
    REQUIRE(frames.size() == 1);
    CHECK(frames[0].first == FrameKind::hello);
    wait(400ms);
    receive(FrameKind::hello, router_hello("client-1@a", 1000));
    frames = written();
    REQUIRE(frames.size() == 1);
    CHECK(frames[0].second["timeoutMs"].as<int>() == 600);
    receive(FrameKind::envelope,
            Value::Map{
                {"destination", "client-1@a"}, {"inReplyTo", frames[0].second["id"]}, {"data", 2}});
    CHECK(ended["a"] == "ok");
}

TEST_CASE_FIXTURE(Harness, "the code of a failure says whether the request has left") {
    call("away", "adder");
    wait(1s);
    CHECK(ended["away"] == "no-router");

    greet();
    receive(FrameKind::hold, Value::Map{{"destination", "full"}});
    call("held", "full");
    call("sent", "adder");
    call("long", "adder", std::string(2000, 'x'));
    CHECK(written().size() == 1);
    CHECK(ended["long"] == "too-large");
    wait(1s);
    CHECK(ended["held"] == "overloaded");
    CHECK(ended["sent"] == "timeout");

    call("lost", "adder");
    written();
    protocol.disconnected(JetwayError("link-lost", "broken"), now);
    CHECK(ended["lost"] == "link-lost");
}

TEST_CASE_FIXTURE(Harness, "a call of which no byte has left goes out by the next connection") {
    greet();
    call("first", "adder", 1);
    call("second", "adder", 2);
    const std::size_t size = protocol.output(now).second;
    protocol.written(size / 2 + 1);  // the first one, and the begin of the second
    call("third", "adder", 3);
    protocol.disconnected(JetwayError("link-lost", "broken"), now);
    CHECK(ended["first"] == "link-lost");
    CHECK(ended["second"] == "link-lost");
    CHECK(ended.count("third") == 0);
    greet();
    const Value::Array sent = envelopes();
    REQUIRE(sent.size() == 1);
    CHECK(sent[0]["data"].as<int>() == 3);
}

TEST_CASE_FIXTURE(Harness, "calls to a held destination wait in order, and no others") {
    greet();
    receive(FrameKind::hold, Value::Map{{"destination", "full"}});
    call("a", "full", 1);
    call("b", "full", 2);
    call("c", "adder", 3);
    CHECK(written().size() == 1);
    receive(FrameKind::resume, Value::Map{{"destination", "full"}});
    const auto frames = written();
    REQUIRE(frames.size() == 2);
    CHECK(frames[0].second["data"].as<int>() == 1);
    CHECK(frames[1].second["data"].as<int>() == 2);
}

TEST_CASE_FIXTURE(Harness, "a hold keeps the order while the socket is full") {
    greet();
    call("a", "full", 1);
    for (int i = 0; i < 30; ++i) {
        call("others", "adder", std::string(900, 'x'));
    }
    call("b", "full", 2);
    receive(FrameKind::hold, Value::Map{{"destination", "full"}});
    protocol.output(now);
    receive(FrameKind::resume, Value::Map{{"destination", "full"}});
    CHECK(written().back().second["data"].as<int>() == 2);
}

TEST_CASE_FIXTURE(Harness, "what waits for a router has a limit") {
    const std::string large(std::size_t{20} << 20U, 'x');
    call("a", "adder", large);
    call("b", "adder", large);
    CHECK(ended.count("a") == 0);
    CHECK(ended["b"] == "overloaded");
}

TEST_CASE_FIXTURE(Harness,
                  "a router that refuses the client fails its calls at once, until it accepts it") {
    protocol.connected(now);
    call("before", "adder");
    protocol.disconnected(JetwayError("forbidden", "no"), now);
    call("after", "adder");
    CHECK(ended["before"] == "forbidden");
    CHECK(ended["after"] == "forbidden");
    greet();
    call("accepted", "adder");
    CHECK(ended.count("accepted") == 0);
}

TEST_CASE_FIXTURE(Harness,
                  "a connection that worked is replaced at once, and others after growing waits") {
    greet();
    protocol.disconnected(JetwayError("link-lost", "broken"), now);
    CHECK(protocol.dial_at() <= now);
    Duration longest{};
    for (int i = 0; i < 10; ++i) {
        protocol.disconnected(JetwayError("no-router", "refused"), now);
        const auto wait = std::chrono::duration_cast<Duration>(protocol.dial_at() - now);
        CHECK(wait >= 79ms);
        longest = std::max(longest, wait);
    }
    CHECK(longest >= 800ms);
    CHECK(longest <= 1200ms);
}

TEST_CASE_FIXTURE(Harness, "an answer for another client with the same address is dropped") {
    greet();
    call("a", "adder");
    const Value id = written()[0].second["id"];
    receive(FrameKind::envelope,
            Value::Map{{"destination", "client-1@a"}, {"inReplyTo", 1}, {"data", "not ours"}});
    CHECK(ended.count("a") == 0);
    receive(FrameKind::envelope, Value::Map{{"destination", "client-1@a"}, {"inReplyTo", id}});
    CHECK(ended["a"] == "ok");
}

TEST_CASE("a network connection that says nothing is given up") {
    Protocol protocol({{}, true}, {[](const std::string&) {}, [](const Incoming&) {},
                                   [](const JetwayError&) {}, [](int, const std::string&) {}});
    Time now = Clock::now();
    protocol.connected(now);
    jetway::Bytes hello;
    write_frame(hello, FrameKind::hello, pack(router_hello("client-1@a", 1000)));
    protocol.received(hello.data(), hello.size(), now);
    protocol.written(protocol.output(now).second);
    now += 5s;
    protocol.tick(now);
    CHECK(protocol.output(now).second > 0);  // a PING
    now += 10s;
    CHECK_THROWS_AS(protocol.tick(now), JetwayError);
}
