// Envelopes that are under way while a route is missing or suspect, or a link is congested.
#include <doctest/doctest.h>

#include "tests/unit/sim/scenario.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

router::Options with_protected_db() {
    router::Options options;
    options.access.rules = {{"db"}};
    return options;
}

}  // namespace

TEST_SUITE("sim.regressions.forwarding") {
    TEST_CASE("a copy of a broadcast that has waited for its route goes to its machine only") {
        Scenario mesh(Scenario::linked(3, {{0, 1}, {1, 2}, {0, 2}}));
        Service& sender = mesh.service(0);
        mesh.service(1, {"news"});
        mesh.service(2, {"news"});
        mesh.pass(seconds(5));

        mesh.at(0).set_links({{.name = "to-m1", .peer = "m1"}}, mesh.world.now());
        mesh.world.turn(0);
        REQUIRE(mesh.way(0, "m2").awaited);
        const std::uint64_t event = sender.send_to(mesh.world, "news@*");
        mesh.pass(2 * local_latency);
        REQUIRE(mesh.at(0).forwarding().waiting() == 1);

        mesh.pass(seconds(1));
        CHECK(mesh.sent(event).served_at == std::set<HostId>{1, 2});
        CHECK(mesh.sent(event).delivered == 2);
    }

    // The machines form a line, with an instance at each end. The links m2-m1 and m3-m4 stall.
    TEST_CASE("two neighbours that each know of another suspect link leave an envelope its hops") {
        router::Options options;
        options.gossip.min_interval = seconds(4);
        Scenario mesh(Scenario::linked(6, {{0, 1}, {1, 2}, {2, 3}, {3, 4}, {4, 5}}), options);
        Service& left = mesh.service(2);
        Service& right = mesh.service(3);
        mesh.service(0, {"s"});
        mesh.service(5, {"s"});
        mesh.pass(seconds(40));

        // After these announcements, the next ones must wait for `min_interval`.
        mesh.service(2, {"left"});
        mesh.service(3, {"right"});
        const auto have_announced = [&] {
            return mesh.at(2).table().service("right") != nullptr &&
                   mesh.at(3).table().service("left") != nullptr;
        };
        REQUIRE(mesh.reaches(have_announced, seconds(5)));
        mesh.world.stall(1, true, true);
        mesh.world.stall(3, true, true);
        left.send_to(mesh.world, "s@m0");
        right.send_to(mesh.world, "s@m5");
        mesh.pass(seconds(1));

        const std::uint64_t request = left.send_to(mesh.world, "s");
        mesh.pass(milliseconds(100));
        REQUIRE_FALSE(mesh.way(2, "m0").is_sound());
        REQUIRE(mesh.way(2, "m5").is_sound());
        REQUIRE_FALSE(mesh.way(3, "m5").is_sound());
        REQUIRE(mesh.way(3, "m0").is_sound());
        REQUIRE(mesh.at(3).neighbours().to("m2")->forwarded > 0);  // it has been handed back

        mesh.world.mend(1);
        mesh.world.mend(3);
        mesh.pass(seconds(5));
        CHECK(mesh.sent(request).refusal.code == "");
        CHECK(mesh.sent(request).answered == 1);
    }

    TEST_CASE("a tunnel outlasts a queue that is longer than dead_after, if its route is sound") {
        router::Options options = with_protected_db();
        options.terminal.dead_after = seconds(3);
        Topology topology = Scenario::linked(3, {{0, 1}, {1, 2}});
        topology.links[1].bandwidth = 32'000;
        Scenario mesh(topology, options);
        Service& caller = mesh.service(0);
        mesh.service(2, {"db"});
        mesh.pass(seconds(5));
        caller.send_to(mesh.world, "db");
        mesh.pass(seconds(1));
        REQUIRE(mesh.at(0).neighbours().tunnel_to("m2") != nullptr);
        const base::Instant opened = mesh.at(0).neighbours().tunnel_to("m2")->since;

        // These frames stand for other streams. They take the thin link ten seconds.
        const base::Bytes frame(1'000, 0);
        for (int i = 0; i < 320; ++i) {
            mesh.at(1).streams().send("m2", frame, {}, nullptr, mesh.world.now());
        }
        mesh.world.turn(1);
        const std::uint64_t request = caller.send_to(mesh.world, "db");
        mesh.pass(3 * options.terminal.dead_after);
        REQUIRE(mesh.sent(request).delivered == 0);
        REQUIRE(mesh.at(1).traffic().find_link("m2")->suspect == 0);

        mesh.pass(seconds(5));
        CHECK(mesh.sent(request).answered == 1);
        CHECK(mesh.sent(request).unmarked == 1);
        REQUIRE(mesh.at(0).neighbours().tunnel_to("m2") != nullptr);
        CHECK(mesh.at(0).neighbours().tunnel_to("m2")->since == opened);
    }

    // m0 reaches m2 through m1, and on a longer way through m3 and m4. m5 is behind m4.
    TEST_CASE("a request in a tunnel runs once when the link under the tunnel is replaced") {
        Scenario mesh(Scenario::linked(6, {{0, 3}, {0, 1}, {1, 2}, {3, 4}, {4, 2}, {4, 5}}),
                      with_protected_db());
        Service& caller = mesh.service(0);
        mesh.service(2, {"db"});
        mesh.service(5, {"db"});
        mesh.pass(seconds(5));
        caller.send_to(mesh.world, "db");
        mesh.pass(seconds(1));

        const std::uint64_t request = caller.send_to(mesh.world, "db");
        mesh.pass(2 * local_latency);
        mesh.at(0).set_links({{.name = "to-m3", .peer = "m3"}}, mesh.world.now());
        mesh.world.turn(0);
        REQUIRE(mesh.way(0, "m2").awaited);
        REQUIRE(mesh.way(0, "m5").is_sound());
        REQUIRE(mesh.at(0).neighbours().tunnel_to("m2") != nullptr);
        REQUIRE(mesh.sent(request).delivered == 0);

        mesh.pass(seconds(5));
        CHECK(mesh.way(0, "m2").hops == 3);
        CHECK(mesh.sent(request).delivered == 1);
        CHECK(mesh.sent(request).answered == 1);
    }

    // The hub's link to m2 is so slow that the hub uses up its grace time.
    TEST_CASE("envelopes wait for a relay that ends long after it has withdrawn its routes") {
        Topology topology = Scenario::linked(4, {{1, 0}, {2, 0}, {3, 0}});
        topology.links[1].bandwidth = 32'000;
        Scenario mesh(std::move(topology));
        Service& caller = mesh.service(1);
        mesh.service(2, {"slow"});
        mesh.service(3, {"quick"});
        mesh.pass(seconds(5));
        caller.send_to(mesh.world, "slow", 1'000'000);
        mesh.pass(seconds(1));
        mesh.world.shut_down(0, seconds(8));
        const auto is_cut_off = [&] { return mesh.at(1).gossip().selected("m0") == nullptr; };
        REQUIRE(mesh.reaches(is_cut_off, seconds(8)));
        const base::Instant cut_off_at = mesh.world.now();
        const std::uint64_t request = caller.send_to(mesh.world, "quick");
        REQUIRE(mesh.reaches([&] { return !mesh.world.host(0).router; }, seconds(9)));
        mesh.pass(seconds(4));
        REQUIRE(mesh.world.now() - cut_off_at > router::Availability::restart_timeout);
        mesh.world.start(0, 2'000);
        mesh.pass(seconds(5));
        CHECK(mesh.sent(request).answered == 1);
    }

    TEST_CASE("a relay that stops resumes a link whose connection breaks") {
        for (const bool relay_dials : {false, true}) {
            Topology topology =
                Scenario::linked(3, {{1, 0}, {relay_dials ? 0 : 2, relay_dials ? 2 : 0}});
            topology.links[1].latency = milliseconds(200);
            Scenario mesh(std::move(topology));
            Service& caller = mesh.service(1);
            mesh.service(2, {"far"});
            mesh.pass(seconds(10));
            mesh.world.stall(1, true, true);
            const std::uint64_t request = caller.send_to(mesh.world, "far");
            mesh.pass(milliseconds(10));
            mesh.world.shut_down(0, seconds(4));
            mesh.pass(seconds(1));
            mesh.world.reset(1, false);
            mesh.world.mend(1);
            mesh.pass(seconds(5));
            CHECK(mesh.sent(request).delivered == 1);
            CHECK(mesh.sent(request).refused == 0);
        }
    }

    TEST_CASE("an envelope that turns back in a long ring has enough hops") {
        base::Random random(1);
        Scenario mesh(*make_topology("ring", 28, random));
        Service& caller = mesh.service(0);
        mesh.service(13, {"far"});
        mesh.pass(seconds(10));
        mesh.world.stall(mesh.world.topology().link_between(12, 13), true, true);
        for (int i = 0; i < 200; ++i) {
            caller.send_to(mesh.world, "far");
            mesh.pass(milliseconds(10));
        }
        mesh.pass(seconds(5));
        CHECK(std::ranges::count_if(mesh.ledger.entries(), [](const auto& one) {
                  return one.second.answered > 0;
              }) == 200);
    }

    TEST_CASE("a link resumes with more unacknowledged bytes than its queue holds") {
        router::Options options;
        options.terminal.queue = 8'000;
        Scenario mesh(Scenario::linked(2, {{0, 1}}), options);
        Service& caller = mesh.service(0);
        mesh.service(1, {"sink"});
        mesh.pass(seconds(5));
        const gossip::LinkId link = mesh.way(0, "m1").next;
        mesh.world.rebind(0);
        for (int i = 0; i < 100; ++i) {
            caller.send_to(mesh.world, "sink", 500);
            mesh.pass(milliseconds(1));
        }
        mesh.pass(seconds(10));
        CHECK(mesh.way(0, "m1").next == link);
    }
}

}  // namespace jetway::sim
