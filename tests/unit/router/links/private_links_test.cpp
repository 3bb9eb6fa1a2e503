// Protected envelopes between neighbours with mutual TLS, which need no tunnel.
#include <doctest/doctest.h>

#include "sim/world/service.h"
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

void allow_callers(Options& options, std::vector<std::string> machines) {
    options.access.rules = {{"db", std::move(machines), std::nullopt}};
}

// The router `a` has the service `db`, which the machines b and c may call.
struct Guarded {
    Guarded() {
        mesh.add("a", {}, [](Options& options) { allow_callers(options, {"b", "c"}); });
        db = &mesh.service("a", {"db"});
    }

    Peer& neighbour(const std::string& machine, bool has_tls, bool own_frames,
                    const Bytes& session = Bytes(16, 1)) {
        Peer& peer = mesh.connect("a", {.by = Entry::network_listener,
                                        .peer_address = "192.0.2.1:1",
                                        .encrypted = has_tls,
                                        .certified = {machine}});
        Options options;
        options.machine = machine;
        envelope::Hello hello = our_hello(options);
        hello.own_frames = own_frames;
        hello.session = session;
        peer.say_hello(hello);
        mesh.run();
        return peer;
    }

    // The router remembers its verdicts, so each envelope is sent several times.
    std::size_t served(Peer& from, std::string_view source, std::uint8_t flags,
                       std::string_view pin = "a") const {
        for (int i = 0; i < 3; ++i) {
            from.send(fields("db", source), flags, 8, pin);
        }
        return db->envelopes().size();
    }

    Mesh mesh;
    Peer* db = nullptr;
};

// m0, m1 and m2 in a line. Only m0 may call `db`.
struct CertifiedLine {
    static sim::Topology line() {
        base::Random random(1);
        return *sim::make_topology("line", 3, random);
    }
    static Options options() {
        Options options;
        allow_callers(options, {"m0"});
        return options;
    }

    CertifiedLine() {
        for (sim::HostId id = 0; id < 3; ++id) {
            sim::Host& host = world.host(id);
            host.certificate = {.names = {host.name}, .key = "key of " + host.name};
            world.start(id, 1'000);
        }
        for (sim::Service* service : {&caller, &near, &far}) {
            service->attach(world);
        }
        world.run_until(world.now() + seconds(5));
    }
    void call(const std::string& destination) {
        caller.send_to(world, destination);
        world.run_until(world.now() + seconds(1));
    }
    std::size_t tunnels() const { return world.host(0).router->neighbours().tunnels().size(); }

    sim::Ledger ledger;
    sim::World world{line(), options(), 1};
    sim::Service caller{0, {}, ledger};
    sim::Service near{1, {"db"}, ledger, true};
    sim::Service far{2, {"db"}, ledger, true};
};

}  // namespace

TEST_SUITE("router.private_links") {
    TEST_CASE("a protected service answers a neighbour without a tunnel, and others through one") {
        CertifiedLine mesh;
        mesh.call("db@m1");
        CHECK(mesh.ledger.answers() == 1);
        CHECK(mesh.tunnels() == 0);
        mesh.call("db@m2");
        CHECK(mesh.ledger.answers() == 2);
        CHECK(mesh.tunnels() == 1);
    }

    TEST_CASE("only the neighbour's own frames count, and only with the flag") {
        Guarded guarded;
        Peer& b = guarded.neighbour("b", true, true);
        CHECK(guarded.served(b, "x@b", flag::is_protected) == 3);
        CHECK(guarded.served(b, "x@b", 0) == 0);  // b may have relayed it
        CHECK(guarded.served(b, "x@c", flag::is_protected) == 0);
        Peer& d = guarded.neighbour("d", true, true, Bytes(16, 2));
        CHECK(guarded.served(b, "x@b", flag::is_protected) == 3);
        CHECK(guarded.served(d, "x@b", flag::is_protected) == 0);
        CHECK(guarded.served(d, "x@d", flag::is_protected) == 0);
    }

    TEST_CASE("the flag counts only if both routers see TLS") {
        for (const bool has_tls : {false, true}) {
            Guarded guarded;
            Peer& b = guarded.neighbour("b", has_tls, !has_tls);
            CHECK(guarded.served(b, "x@b", flag::is_protected) == 0);
            CHECK(refused(guarded.mesh, Refusal::forbidden) >= 3);
        }
    }

    TEST_CASE("a changed rule holds for the next envelope") {
        Guarded guarded;
        Peer& b = guarded.neighbour("b", true, true);
        CHECK(guarded.served(b, "x@b", flag::is_protected) == 3);
        Options options = guarded.mesh["a"].options();
        allow_callers(options, {"c"});
        guarded.mesh["a"].reconfigure(options, guarded.mesh.now);
        CHECK(guarded.served(b, "x@b", flag::is_protected) == 0);
    }

    TEST_CASE("a relay never passes the flag on") {
        Guarded guarded;
        guarded.mesh.add("c", {"a"});
        Peer& sink = guarded.mesh.service("c", {"db"});
        guarded.mesh.wait(seconds(1));
        Peer& b = guarded.neighbour("b", true, true);
        guarded.served(b, "x@a", flag::is_protected, "c");
        CHECK(sink.envelopes().empty());
        Peer& d = guarded.neighbour("d", false, false, Bytes(16, 2));
        guarded.served(d, "x@a", flag::is_protected, "c");
        const std::vector<Got> passed = sink.envelopes();
        REQUIRE(passed.size() == 3);
        CHECK((passed.back().flags & flag::is_protected) == 0);
    }

    TEST_CASE("a connection without TLS doesn't resume a private link") {
        for (const bool has_tls : {true, false}) {
            Guarded guarded;
            guarded.neighbour("b", true, true).hang_up();
            guarded.mesh.run();
            const LinkId before = guarded.mesh["a"].neighbours().to("b")->id;
            const Bytes session = guarded.mesh["a"].neighbours().to("b")->session.id();
            guarded.neighbour("b", has_tls, true, session);
            const Neighbour* after = guarded.mesh["a"].neighbours().to("b");
            REQUIRE(after != nullptr);
            CHECK((after->id == before) == has_tls);
            CHECK(after->is_private == has_tls);
        }
    }
}

}  // namespace jetway::router::testing
