// A client's HELLO with `connect`: the router checks it, and hands the connection over.
#include "router/router.h"
#include "tests/unit/router/peer.h"

namespace jetway::router::testing {

namespace {

struct Asked {
    std::vector<Router::Connect> connects;
    std::string goodbye;  // the code, or "" if the router said nothing
};

// Asks a router for a connection to `service`. Only `db` and `web@b` may be reached.
Asked ask_for(const std::string& service, const Bytes& after_hello = {}) {
    Options options;
    options.machine = "a";
    options.incarnation = 1;
    TerminalRules rules;
    rules.send = {"db", "web@b"};
    options.locals = {{"", rules}};
    base::Instant now{seconds(1000)};
    Router router(options, base::Random(1), now, [] { return ProcessFigures{}; });
    const TerminalId client =
        router.accepted({.peer_address = "uid 7 pid 8", .user = SystemUser{.uid = 7}}, now);
    envelope::Hello hello;
    hello.protocol = {1};
    hello.connect = service;
    Bytes body;
    envelope::append_hello(body, hello);
    Bytes bytes;
    envelope::append_frame(bytes, {.kind = Kind::hello, .flags = 0, .hops = 0, .pin = {}}, body);
    base::append(bytes, after_hello);
    router.on_bytes(client, bytes, nullptr, now);
    router.end_turn(now);

    Asked asked{.connects = router.take_effects().connects, .goodbye = {}};
    envelope::FrameReader reader(UINT32_MAX);
    for (const base::Chunk& chunk : router.output(client)->take()) {
        reader.feed(chunk.view(), nullptr, [&](const envelope::Frame& frame) {
            CHECK(frame.kind == Kind::goodbye);
            asked.goodbye = envelope::read_goodbye(frame.body).code;
            return true;
        });
    }
    return asked;
}

}  // namespace

TEST_SUITE("router.connect") {
    TEST_CASE("a client that may send to the service gets a connection to it") {
        const Asked asked = ask_for("db");
        REQUIRE(asked.connects.size() == 1);
        CHECK(asked.connects[0].service == "db");
        CHECK(asked.connects[0].owner == "user 7");
        CHECK(asked.connects[0].hello.machine_id == "a");
        CHECK(asked.goodbye.empty());
        CHECK(ask_for("web@b").connects.size() == 1);
    }

    TEST_CASE("others are refused") {
        for (const char* service : {"web", "db2", "web@c"}) {
            const Asked asked = ask_for(service);
            CHECK(asked.connects.empty());
            CHECK(asked.goodbye == "forbidden");
        }
    }

    TEST_CASE("a client that doesn't wait for the answer is refused") {
        const Bytes frame = {0, 0, 0, 5, 13, 0, 0, 0, 'x'};
        for (std::size_t size = 1; size <= frame.size(); ++size) {
            CAPTURE(size);
            const Asked asked =
                ask_for("db", Bytes(frame.begin(), frame.begin() + std::ptrdiff_t(size)));
            CHECK(asked.connects.empty());
            CHECK(asked.goodbye == "bad-frame");
        }
    }
}

}  // namespace jetway::router::testing
