// The second connection beside each link, for byte streams.
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

// Two routers with a link that `a` has dialled.
struct Linked {
    Mesh mesh;

    Linked() {
        mesh.add("a", {"b"});
        mesh.add("b");
        mesh.wait(milliseconds(100));
    }
    const Neighbour& link(const std::string& from, const std::string& to) {
        const Neighbour* neighbour = mesh[from].neighbours().to(to);
        REQUIRE(neighbour != nullptr);
        return *neighbour;
    }
    // The name and the state of the second connection.
    std::string second(const std::string& from, const std::string& to) {
        const Connection* connection =
            mesh[from].connections().find(link(from, to).stream_terminal);
        return connection == nullptr ? "none"
                                     : connection->terminal.name() + " " +
                                           std::string(state_name(connection->terminal.state()));
    }
    bool complete() {
        return second("a", "b") == "to-b-streams up" && second("b", "a") == "from-a-streams up";
    }
};

// The HELLO of router `b`.
envelope::Hello hello_of_b() {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.role = envelope::Role::router;
    hello.release = JETWAY_VERSION;
    hello.machine_id = "b";
    hello.incarnation = 1;
    hello.session = Bytes(16, 3);
    return hello;
}

// Router `a`, whose neighbour `b` is the test.
struct Visited {
    Mesh mesh;
    Peer* link = nullptr;

    Visited() {
        mesh.add("a");
        link = &mesh.connect("a", Entry::network_listener);
        link->say_hello(hello_of_b());
        mesh.run();
    }
    const Bytes& session() { return mesh["a"].neighbours().to("b")->session.id(); }
    Peer& connect_for_streams(const std::function<void(envelope::Hello&)>& change = {}) {
        envelope::Hello hello = hello_of_b();
        hello.session = session();
        hello.for_streams = true;
        if (change) {
            change(hello);
        }
        Peer& peer = mesh.connect("a", Entry::network_listener);
        peer.say_hello(hello);
        mesh.run();
        return peer;
    }
};

}  // namespace

TEST_SUITE("router.stream_connections") {
    TEST_CASE("the end that dialled a link dials a second connection, for byte streams") {
        Linked t;
        CHECK(t.complete());
        CHECK(t.mesh.dials == 2);
        CHECK(t.mesh.pipes("a", "b") == 2);
        CHECK(t.mesh["a"].gossip().links().size() == 1);
    }

    TEST_CASE("an overloaded neighbour gets it later, or with the first stream") {
        Mesh mesh;
        mesh.are_dials_slow = true;
        line(mesh);
        mesh.wait(seconds(25));
        CHECK(mesh.pipes("a", "b") == 1);
        mesh["b"].streams().send("a", Bytes{1, 2}, Bytes{3}, nullptr, mesh.now);
        mesh.wait(milliseconds(1));
        CHECK(mesh.pipes("a", "b") == 2);
        CHECK(mesh.pipes("b", "c") == 1);
        mesh.wait(seconds(100));
        CHECK(mesh.pipes("b", "c") == 2);
    }

    TEST_CASE("when it breaks, it is dialled again, and the link stays as it is") {
        Linked t;
        t.mesh.wait(seconds(3));
        const base::Instant since = t.link("a", "b").since;
        t.mesh.interrupt_one("a", "b", true);
        t.mesh.wait(milliseconds(1));
        CHECK(t.complete());
        CHECK(t.mesh.dials == 3);
        CHECK(t.link("a", "b").since == since);
        CHECK(t.link("a", "b").resumed == 0);
    }

    TEST_CASE("if it breaks again and again, it is dialled ever more rarely") {
        Linked t;
        for (int i = 0; i < 600; ++i) {
            t.mesh.interrupt_one("a", "b", true);
            t.mesh.wait(milliseconds(100));
        }
        CHECK(t.mesh.dials > 15);
        CHECK(t.mesh.dials < 40);
        CHECK(t.link("a", "b").resumed == 0);
    }

    TEST_CASE("it stays while the link is suspended") {
        Linked t;
        const TerminalId second = t.link("a", "b").stream_terminal;
        t.mesh.interrupt_one("a", "b", false);
        t.mesh.wait(milliseconds(200));
        CHECK(t.link("a", "b").resumed == 1);
        CHECK(t.link("a", "b").stream_terminal == second);
        CHECK(t.complete());
        CHECK(t.mesh.dials == 3);
    }

    TEST_CASE("the link is resumed, whenever its connection breaks while the second is dialled") {
        for (const bool second : {false, true}) {
            for (int at = 0; at < 15; ++at) {
                Linked t;
                const LinkId link = t.link("a", "b").id;
                t.mesh.interrupt_one("a", "b", second);
                t.mesh.before_step = [&, step = 0]() mutable {
                    if (step++ == at) {
                        t.mesh.interrupt("a", "b");
                    }
                };
                t.mesh.wait(seconds(1));
                CAPTURE(at);
                CHECK(t.complete());
                CHECK(t.link("a", "b").id == link);
                CHECK(t.link("a", "b").resumed > 0);
                CHECK(t.mesh.pipes("a", "b") == 2);
            }
        }
    }

    TEST_CASE("it ends with the link") {
        Visited t;
        Peer& second = t.connect_for_streams();
        Bytes goodbye;
        envelope::append_goodbye(goodbye, {.code = "shutdown", .message = {}});
        t.link->say(Kind::goodbye, goodbye);
        CHECK(second.goodbye() == "shutdown");
        CHECK(t.mesh["a"].connections().size() == 0);
    }

    TEST_CASE("its HELLO is answered in kind, and nothing but STREAM is taken there") {
        Visited t;
        Peer& second = t.connect_for_streams();
        const std::vector<Got> answer = second.take(Kind::hello);
        REQUIRE(answer.size() == 1);
        const base::Result<envelope::Hello> hello = envelope::read_hello(answer[0].body, 0);
        REQUIRE(hello);
        CHECK(hello->for_streams);
        CHECK(hello->session == t.session());
        second.send("router@a", "x", 1);
        second.say(Kind::ping, text("value"));
        CHECK(second.take(Kind::pong).size() == 1);
        CHECK(t.mesh["a"].forwarding().counters.received == 0);
        CHECK(t.mesh["a"].neighbours().to("b")->session.received() == 0);
    }

    TEST_CASE("it must belong to the present link of that machine") {
        const std::vector<std::function<void(envelope::Hello&)>> wrong = {
            [](envelope::Hello& hello) { hello.session = Bytes(16, 4); },
            [](envelope::Hello& hello) { hello.incarnation = 2; },
            [](envelope::Hello& hello) { hello.machine_id = "c"; },
        };
        for (const auto& change : wrong) {
            Visited t;
            CHECK(t.connect_for_streams(change).goodbye() == "silent");
            CHECK_FALSE(t.link->closed());
        }
    }

    TEST_CASE("the rules for the link's own connection hold for it, too") {
        Visited t;
        Peer& peer = t.mesh.connect("a", Arrival{.by = Entry::network_listener,
                                                 .peer_address = "peer",
                                                 .encrypted = true,
                                                 .certified = {"c"}});
        envelope::Hello hello = hello_of_b();
        hello.for_streams = true;
        peer.say_hello(hello);
        CHECK(peer.goodbye() == "forbidden");
    }

    TEST_CASE("a new one replaces the old one") {
        Visited t;
        Peer& old = t.connect_for_streams();
        Peer& fresh = t.connect_for_streams();
        CHECK(old.goodbye() == "duplicate");
        CHECK_FALSE(fresh.closed());
        CHECK(t.mesh["a"].connections().size() == 2);
    }

    TEST_CASE("the answer on the second connection must say what that carries") {
        Mesh mesh;
        Router& a = mesh.add("a", {"b"});
        const TerminalId id = a.dialled(0, {.by = Entry::dialled, .peer_address = "b"}, mesh.now);
        Bytes body;
        envelope::append_hello(body, hello_of_b());
        Bytes bytes;
        envelope::append_frame(bytes, {.kind = Kind::hello, .flags = 0, .hops = 0, .pin = {}},
                               body);
        a.on_bytes(id, bytes, nullptr, mesh.now);
        CHECK(a.take_effects().dials.size() == 1);
        const TerminalId second =
            a.dialled(0, {.by = Entry::dialled, .peer_address = "b"}, mesh.now);
        a.on_bytes(second, bytes, nullptr, mesh.now);
        CHECK(a.connections().find(second)->terminal.closing_code() == "bad-hello");
        CHECK(a.connections().find(id)->terminal.up());
    }
}

}  // namespace jetway::router::testing
