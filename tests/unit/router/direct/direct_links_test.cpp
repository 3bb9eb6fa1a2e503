// Direct links between simulated routers. `jetway sim` adds NAT, faults and streams at random.
#include <doctest/doctest.h>

#include "envelope/direct.h"
#include "sim/world/service.h"
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

// The seed m0 is public. m1 and m2 are in one office, and m3 is public, too. With `relays` off, a
// machine has links only to anchors.
struct Office {
    static sim::Topology network(base::Duration delay, std::uint64_t hub_bandwidth) {
        base::Random random(1);
        sim::Topology topology = *sim::make_topology("mesh", 4, random);
        topology.seeds = {0};
        for (sim::MachineId id = 0; id < 4; ++id) {
            sim::Machine& machine = topology.machines[id];
            machine.site = id == 1 || id == 2 ? 1 : 0;
            machine.address = (machine.site == 1 ? "192.168.1." : "203.0.113.") +
                              std::to_string(id + 1) + ":9001";
            machine.relays = id != 1;
        }
        for (sim::Link& link : topology.links) {
            link.a_dials = link.b_dials = false;
            link.bandwidth = topology.machines[link.a].site == topology.machines[link.b].site
                                 ? 0
                                 : hub_bandwidth;
            link.latency = topology.machines[link.a].site == topology.machines[link.b].site
                               ? std::chrono::microseconds(100)
                               : delay;
        }
        return topology;
    }
    static Options options() {
        Options options;
        options.direct_links = true;
        options.terminal.idle_interval = seconds(20);
        return options;
    }

    explicit Office(base::Duration delay = milliseconds(1), std::uint64_t hub_bandwidth = 0)
        : world(network(delay, hub_bandwidth), options(), 1) {
        for (const sim::HostId id : {0U, 3U, 2U, 1U}) {
            sim::Host& host = world.host(id);
            host.certificate = {.names = {host.name}, .key = "key of " + host.name};
            world.start(id, 1'000);
            pass(seconds(3));
        }
        pass(seconds(10));
        REQUIRE(router(1).neighbours().to("m2") == nullptr);
    }

    Router& router(sim::HostId id) { return *world.host(id).router; }
    void pass(base::Duration time) { world.run_until(world.now() + time); }
    sim::Service& service(sim::HostId id, const std::vector<std::string>& names = {}) {
        services.push_back(std::make_unique<sim::Service>(id, names, ledger));
        services.back()->attach(world);
        pass(milliseconds(200));
        return *services.back();
    }
    void send_for(sim::Service& from, const std::string& to, base::Duration time,
                  std::size_t padding = 0) {
        for (const base::Instant end = world.now() + time; world.now() < end;
             pass(milliseconds(10))) {
            from.send_to(world, to, padding);
        }
    }
    // Tells a router that streams use its direct link. Returns the second connection, or 0.
    TerminalId use_streams(sim::HostId id, const std::string& machine) {
        router(id).direct_paths(world.now()).links().note_use(machine, world.now());
        world.turn(id);
        pass(seconds(2));
        const Neighbour* link = router(id).neighbours().direct_to(machine);
        REQUIRE(link != nullptr);
        return link->stream_terminal;
    }
    std::size_t direct_connections(sim::HostId id) {
        std::size_t count = 0;
        router(id).connections().for_each([&count](const Connection& one) {
            count += one.kind == LinkKind::direct && one.terminal.up() ? 1U : 0U;
        });
        return count;
    }
    std::size_t delivered_once() const {
        return static_cast<std::size_t>(std::ranges::count_if(
            ledger.entries(),
            [](const auto& one) { return one.second.delivered == 1 && one.second.unmarked == 1; }));
    }

    sim::Ledger ledger;
    std::vector<std::unique_ptr<sim::Service>> services;
    sim::World world;
};

void with_direct_links(Options& options) {
    options.direct_links = true;
}

// Connects to `a` as the other end of a direct link.
Peer& direct_peer(Mesh& mesh, const std::string& name, const std::string& certified,
                  bool for_streams = false) {
    Peer& peer = mesh.connect("a", {.by = Entry::network_listener,
                                    .peer_address = "192.0.2.1:1",
                                    .encrypted = !certified.empty(),
                                    .certified = {certified}});
    Options options;
    options.machine = name;
    envelope::Hello hello = our_hello(options);
    hello.direct = true;
    hello.for_streams = for_streams;
    peer.say_hello(hello);
    return peer;
}

}  // namespace

TEST_SUITE("router.direct") {
    TEST_CASE(
        "an instance in the office is nearest, although the route to it crosses the far hub") {
        Office office(milliseconds(20));
        office.service(0, {"db"});
        office.service(2, {"db"});
        office.pass(seconds(2));
        office.service(1).send_to(office.world, "db");
        office.pass(seconds(1));
        CHECK(office.ledger.entries().at(1).served_at == std::set<sim::HostId>{2});
        office.pass(DirectLinks::idle_timeout + seconds(5));
        CHECK(office.router(1).direct_paths().links().size() == 0);
        CHECK(office.router(1).table().machine("m2")->distance == 1);
    }

    TEST_CASE("a direct link changes no selected route, and no third router hears of it") {
        Office office;
        office.service(2, {"sink"});
        sim::Service& sender = office.service(1);
        const std::uint64_t version = office.router(0).gossip().table_version();
        const std::uint64_t own_version = office.router(1).gossip().selected_version();
        office.send_for(sender, "sink", seconds(2));
        CHECK(office.router(1).direct_paths().path_to("m2").state == "direct");
        CHECK(office.router(0).gossip().table_version() == version);
        CHECK(office.router(1).gossip().selected_version() == own_version);
    }

    TEST_CASE("the switch waits for envelopes that a relay holds for a slow service") {
        Office office;
        sim::Service& sink = office.service(2, {"sink"});
        sim::Service& sender = office.service(1);
        office.ledger.expect_delivery();
        sink.reading = false;
        for (int i = 0; i < 1'200; ++i) {
            sender.send_to(office.world, "sink@m2", 3'000);
        }
        office.pass(milliseconds(1));
        office.send_for(sender, "sink@m2", milliseconds(1'500), 3'000);
        CHECK(office.router(1).direct_paths().counters().up == 0);
        office.world.resume_reading(sink);
        office.send_for(sender, "sink@m2", seconds(5));
        office.pass(seconds(1));
        CHECK(office.router(1).direct_paths().counters().up == 1);
        CHECK(office.ledger.reordered() == "");
        CHECK(office.delivered_once() == office.ledger.entries().size());
    }

    TEST_CASE("large envelopes that queue at a slow hub delay the switch, and no other sender") {
        Office office(milliseconds(1), 500'000);
        office.service(2, {"sink"});
        sim::Service& heavy = office.service(1);
        sim::Service& light = office.service(1);
        office.service(2, {"other"});
        office.ledger.expect_delivery();
        for (int i = 0; i < 20; ++i) {
            heavy.send_to(office.world, "sink@m2", 200'000);
        }
        for (int i = 0; i < 30; ++i) {
            light.send_to(office.world, "other@m2");
            const std::size_t number = office.ledger.entries().size();
            heavy.send_to(office.world, "sink@m2", 10'000);
            office.pass(milliseconds(500));
            CHECK(office.ledger.entries().at(number).delivered == 1);
        }
        CHECK(office.router(1).direct_paths().counters().up == 1);
        CHECK(office.ledger.reordered() == "");
        CHECK(office.delivered_once() == office.ledger.entries().size());
    }

    TEST_CASE("turning direct links off lets no envelope overtake a large one on the link") {
        Office office;
        office.service(2, {"sink"});
        sim::Service& sender = office.service(1);
        office.ledger.expect_delivery();
        office.send_for(sender, "sink@m2", seconds(2));
        REQUIRE(office.router(1).direct_paths().path_to("m2").state == "direct");
        // From now on, the routed path is the faster one.
        office.world.degrade(office.world.topology().link_between(1, 2), milliseconds(50), 0);
        const std::uint64_t large = sender.send_to(office.world, "sink@m2", 100'000);
        office.pass(milliseconds(1));

        Options options = office.router(1).options();
        options.direct_links = false;
        office.router(1).reconfigure(options, office.world.now());
        office.world.turn(1);
        sender.send_to(office.world, "sink@m2", 5'000);  // too large for the shortcut
        sender.send_to(office.world, "sink@m2");
        office.pass(milliseconds(20));
        REQUIRE(office.router(1).neighbours().direct_to("m2") != nullptr);
        REQUIRE(office.ledger.entries().at(large).delivered == 0);

        office.pass(seconds(2));
        CHECK(office.router(1).neighbours().direct_to("m2") == nullptr);
        CHECK(office.ledger.reordered() == "");
        CHECK(office.delivered_once() == office.ledger.entries().size());
    }

    TEST_CASE("when the link falls silent, only its unacknowledged envelopes are marked") {
        Office office;
        office.service(2, {"sink"});
        sim::Service& sender = office.service(1);
        office.send_for(sender, "sink", seconds(2));
        const std::size_t link = office.world.topology().link_between(1, 2);
        office.world.stall(link, true, true);
        office.send_for(sender, "sink", seconds(2));
        CHECK(office.router(1).direct_paths().path_to("m2").state != "direct");
        office.world.mend(link);
        office.send_for(sender, "sink", seconds(8));
        office.pass(seconds(1));
        CHECK(office.router(1).direct_paths().path_to("m2").state == "direct");
        CHECK(office.ledger.unanswered({}).empty());
        CHECK(office.ledger.codes().empty());
        CHECK(office.ledger.entries().size() - office.delivered_once() < 100);
    }

    TEST_CASE("a second connection comes with streams, is replaced, and ends with its link") {
        Office office;
        office.service(2, {"sink"});
        office.send_for(office.service(1), "sink", seconds(2));
        CHECK(office.direct_connections(1) == 1);
        const TerminalId second = office.use_streams(1, "m2");
        REQUIRE(second != 0);
        CHECK(office.direct_connections(1) == 2);

        office.router(1).reauthenticate(second, "its certificate has expired", office.world.now());
        office.world.turn(1);
        office.pass(seconds(2));
        CHECK(office.direct_connections(2) == 1);
        CHECK(office.use_streams(2, "m1") != 0);
        CHECK(office.direct_connections(2) == 2);
        CHECK(office.router(1).direct_paths().counters().up == 1);

        office.pass(DirectLinks::idle_timeout + seconds(5));
        CHECK(office.direct_connections(1) + office.direct_connections(2) == 0);
        CHECK(office.router(1).direct_paths().counters().broken == 0);
    }

    TEST_CASE("a second connection needs a link and its certificate, and carries no envelopes") {
        Mesh mesh;
        line(mesh, with_direct_links, with_direct_links);
        Peer& sink = mesh.service("a", {"sink"});
        const auto refusal = [&mesh](const std::string& certified) {
            return direct_peer(mesh, "c", certified, true).take(Kind::goodbye).at(0).goodbye();
        };
        CHECK(refusal("c") == "silent");
        Peer& link = direct_peer(mesh, "c", "c");
        CHECK(refusal("b") == "forbidden");
        CHECK(refusal("") == "forbidden");
        Peer& second = direct_peer(mesh, "c", "c", true);
        CHECK(second.take(Kind::hello).size() == 1);
        CHECK(refusal("c") == "duplicate");
        second.send(fields("sink", "client-1@c"), 0, 9, "a");
        CHECK(sink.envelopes().empty());
        CHECK(link.take(Kind::goodbye).empty());
    }

    TEST_CASE("the certificate decides, and the machine must be in the mesh") {
        Mesh mesh;
        line(mesh, with_direct_links, with_direct_links);
        CHECK(direct_peer(mesh, "c", "b").take(Kind::goodbye).at(0).goodbye() == "forbidden");
        CHECK(direct_peer(mesh, "c", "").take(Kind::goodbye).at(0).goodbye() == "forbidden");
        CHECK(direct_peer(mesh, "z", "z").take(Kind::goodbye).at(0).goodbye() == "forbidden");
        CHECK(direct_peer(mesh, "c", "c").take(Kind::hello).size() == 1);
    }

    TEST_CASE("`unknown_neighbours: refuse` keeps direct links out") {
        Mesh mesh;
        line(
            mesh,
            [](Options& options) {
                options.direct_links = true;
                options.known_neighbours = {"b"};
            },
            with_direct_links);
        CHECK(direct_peer(mesh, "c", "c").take(Kind::goodbye).at(0).goodbye() == "forbidden");
    }

    TEST_CASE("a direct link carries nothing for others, and vouches only for its own machine") {
        Mesh mesh;
        line(
            mesh,
            [](Options& options) {
                options.direct_links = true;
                options.access.rules = {
                    {.service = "vault", .call = std::vector<std::string>{"b", "c"}}};
            },
            with_direct_links);
        Peer& vault = mesh.service("a", {"vault"});
        Peer& elsewhere = mesh.service("b", {"other"});
        Peer& link = direct_peer(mesh, "c", "c");
        link.send(fields("other@b", "client-1@c"), 0, 9, "b");
        link.send(fields("vault", "client-1@c"), 0, 9, "a");
        link.send(fields("vault", "client-1@b"), flag::is_protected, 9, "a");
        CHECK(elsewhere.envelopes().empty());
        CHECK(vault.envelopes().empty());
        link.send(fields("vault", "client-1@c"), flag::is_protected, 9, "a");
        CHECK((vault.only().flags & flag::is_protected) == 0);
        const std::uint64_t version = mesh["a"].gossip().table_version();
        envelope::Announce announce;
        announce.machine_id = "c";
        announce.routes = {{"z", 1, 0, 0}};
        Bytes body;
        envelope::append_announce(body, announce);
        link.say(Kind::announce, body);
        CHECK(mesh["a"].gossip().table_version() == version);
    }
}

}  // namespace jetway::router::testing
