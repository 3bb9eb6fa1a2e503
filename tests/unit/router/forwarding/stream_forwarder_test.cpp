// Frames of byte streams on their way through several routers.
#include "router/forwarding/stream_forwarder.h"

#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

namespace {

using Sent = StreamForwarder::Sent;

// a ── b ── c. The test is the neighbour x of b.
struct StreamLine {
    Mesh mesh;
    Peer* x = nullptr;

    explicit StreamLine(const std::function<void(Options&)>& change = {}) {
        line(mesh, change, change);
        mesh.wait(milliseconds(200));
        x = &mesh.connect("b", Entry::network_listener);
        x->hello_router("x");
        mesh.run();
    }
    Sent send(const std::string& from, const std::string& to, const Bytes& data = {3, 4}) {
        return mesh[from].streams().send(to, Bytes{1, 2}, data, nullptr, mesh.now);
    }
    // Router b reads frames from x, all at once.
    void from_x(int count, std::string_view to, std::size_t size, std::uint8_t hops = 9) {
        Bytes bytes;
        for (int i = 0; i < count; ++i) {
            envelope::append_frame(
                bytes, {.kind = Kind::stream, .flags = 0, .hops = hops, .pin = to}, Bytes(size));
        }
        mesh["b"].on_bytes(mesh["b"].neighbours().to("x")->terminal, bytes, nullptr, mesh.now);
    }
    const StreamCounters& counters(const std::string& machine) {
        return mesh[machine].traffic().streams();
    }
    std::uint64_t dropped(Refusal why) {
        return counters("b").dropped[static_cast<std::size_t>(why)];
    }
};

}  // namespace

TEST_SUITE("router.stream_forwarder") {
    TEST_CASE(
        "a frame goes to its machine over the second connections, and each router counts it") {
        StreamLine t;
        CHECK(t.send("a", "c") == Sent::yes);
        t.mesh.run();
        CHECK(t.counters("c").delivered.bytes == envelope::header_size + 1 + 4);
        constexpr std::uint64_t size = envelope::header_size + 1 + 4;
        CHECK(t.counters("a").sent.bytes == size);
        CHECK(t.counters("b").forwarded.frames == 1);
        CHECK(t.counters("b").forwarded.bytes == size);
        CHECK(t.counters("c").delivered.frames == 1);
        const TerminalId second = t.mesh["c"].neighbours().to("b")->stream_terminal;
        CHECK(t.mesh["c"].connections().find(second)->terminal.counters().bytes_in > size);
        CHECK(t.mesh["c"].neighbours().to("b")->session.received() == 0);
    }

    TEST_CASE("on a long link, an acknowledgement overtakes bulk, but a probe doesn't") {
        StreamLine t;
        Router& a = t.mesh["a"];
        const Neighbour& link = *a.neighbours().to("b");
        const_cast<Neighbour&>(link).round_trip = milliseconds(80);
        const auto overtakes = [&](std::uint8_t flags) {
            Bytes head;
            streams::append_head(head,
                                 {.machine = "a", .sequence = 9, .received = 1, .flags = flags});
            const std::size_t before = a.output(link.terminal)->size();
            CHECK(a.streams().send("c", head, {}, nullptr, t.mesh.now) == Sent::yes);
            return a.output(link.terminal)->size() > before;
        };
        CHECK_FALSE(overtakes(0));
        CHECK(t.send("a", "c", Bytes(10'000)) == Sent::yes);
        CHECK(overtakes(0));
        CHECK_FALSE(overtakes(streams::Message::ask));
        CHECK_FALSE(overtakes(streams::Message::end));
    }

    TEST_CASE("without a second connection it takes the link's own one") {
        StreamLine t;
        t.mesh["a"].on_closed(t.mesh["a"].neighbours().to("b")->stream_terminal, "", t.mesh.now);
        CHECK(t.send("a", "c") == Sent::yes);
        t.mesh.run();
        CHECK(t.counters("c").delivered.frames == 1);
    }

    TEST_CASE("there is no way to a machine without a route, nor to this one") {
        StreamLine t;
        CHECK(t.send("a", "nowhere") == Sent::no_way);
        CHECK(t.send("a", "a") == Sent::no_way);
        CHECK(t.send("a", "x") == Sent::no_way);
        t.mesh.unreachable("a", "b");
        t.mesh.run();
        CHECK(t.send("a", "c") == Sent::full);  // the link may be resumed
        t.mesh.wait(seconds(15));
        CHECK(t.send("a", "c") == Sent::no_way);
    }

    TEST_CASE("a router's own streams leave most of the queue to those of others") {
        StreamLine t([](Options& options) { options.terminal.queue = 80'000; });
        const Bytes data(989);  // the frame has 1,000 bytes
        std::size_t own = 0;
        while (t.send("b", "c", data) == Sent::yes) {
            ++own;
        }
        CHECK(own == 10);
        t.from_x(100, "c", 991);
        CHECK(t.counters("b").forwarded.frames == 70);
        CHECK(t.dropped(Refusal::overloaded) == 30);
    }

    TEST_CASE("what can't be forwarded is dropped and counted by its reason, and nobody is told") {
        StreamLine t([](Options& options) { options.terminal.queue = 80'000; });
        t.from_x(1, "nowhere", 10);
        t.from_x(1, "", 10);
        t.from_x(1, "c", 10, 1);
        CHECK(t.dropped(Refusal::no_route) == 2);
        CHECK(t.dropped(Refusal::hop_limit) == 1);
        t.from_x(100, "c", 991);
        t.mesh.run();
        CHECK(t.counters("c").delivered.frames == 80);
        CHECK(t.dropped(Refusal::overloaded) == 20);
        CHECK(t.x->envelopes().empty());
        CHECK_FALSE(t.x->closed());
        Peer& asker = t.mesh.service("b");
        const nlohmann::json answer = asker.ask("router", request("statistics")).json();
        CHECK(answer["streams"]["dropped"]["overloaded"] == 20);
        const nlohmann::json& link = row(answer["links"], "machineId", "c");
        CHECK(link["streams"]["forwarded"]["frames"] == 80);
        CHECK(link["streams"]["dropped"]["hop-limit"] == 1);
    }

    TEST_CASE("a large frame is passed on without a copy") {
        StreamLine t;
        Bytes bytes;
        envelope::append_frame(bytes, {.kind = Kind::stream, .flags = 0, .hops = 9, .pin = "c"},
                               Bytes(100'000));
        const auto owner = std::make_shared<Bytes>(std::move(bytes));
        const TerminalId from = t.mesh["b"].neighbours().to("x")->terminal;
        t.mesh["b"].on_bytes(from, *owner, &owner, t.mesh.now);
        CHECK(owner.use_count() == 2);
        t.mesh.run();
        CHECK(t.counters("c").delivered.frames == 1);
        CHECK(owner.use_count() == 1);
    }

    TEST_CASE("a lost way to a machine, and its restart, are news") {
        using News = StreamForwarder::WayNews;
        StreamLine t;
        ConnectionTable connections;
        Traffic traffic;
        const Router& a = t.mesh["a"];
        StreamForwarder ways(a.options(), connections, a.forwarding().paths, a.gossip(), traffic);
        CHECK(ways.note_changed("c") == News::none);
        ways.send("c", {}, {}, nullptr, t.mesh.now);
        CHECK(ways.machines_behind(a.neighbours().to("b")->id) ==
              std::vector<std::string>{"b", "c"});
        t.mesh.service("c", {"web"});
        t.mesh.wait(milliseconds(300));
        CHECK(ways.note_changed("c") == News::none);
        t.mesh.kill("c");
        t.mesh.wait(milliseconds(300));
        CHECK(ways.note_changed("c") == News::changed);
        CHECK(ways.note_changed("c") == News::none);
        t.mesh.add("c", {}, [](Options& options) { options.incarnation = 7; });
        t.mesh.wait(seconds(6));
        CHECK(ways.note_changed("c") == News::changed);
    }
}

}  // namespace jetway::router::testing
