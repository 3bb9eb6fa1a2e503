// Routers on slow, far and unsteady links.
#include <doctest/doctest.h>

#include "sim/checks/checker.h"
#include "sim/world/service.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

Link wide_link(std::uint64_t kbit, int round_trip_ms, MachineId a = 0, MachineId b = 1) {
    return {.a = a,
            .b = b,
            .b_dials = false,
            .latency = std::chrono::microseconds(500 * round_trip_ms),
            .bandwidth = kbit * 125,
            .queue = milliseconds(250)};
}

std::vector<Link> with_detour(const Link& direct) {
    return {direct, wide_link(100'000, 1, 0, 2), wide_link(100'000, 1, 2, 1)};
}

// Two clients at m0 call the service `s` at m1.
class WideMesh {
public:
    explicit WideMesh(const std::vector<Link>& links, const router::Options& options = {})
        : world(topology_of(links), options, 1) {
        world.observe(&checker_);
        for (HostId host = 0; host < world.hosts(); ++host) {
            world.start(host, 1'000);
        }
        for (Service* service : {&small, &bulk, &server}) {
            service->attach(world);
        }
        pass(seconds(30));
    }
    ~WideMesh() {
        CHECK(checker_.violation() == "");
        CHECK(ledger.damaged() == "");
        CHECK(ledger.repeated() == "");
    }

    void pass(base::Duration time) { world.run_until(world.now() + time); }
    // Sends five small requests a second, and returns the longest time until an answer.
    base::Duration slowest_answer(int duration_seconds, const std::string& to = "s") {
        const std::uint64_t earlier = ledger.entries().size();
        for (int i = 0; i < 5 * duration_seconds; ++i) {
            small.send_to(world, to);
            pass(milliseconds(200));
        }
        pass(seconds(15));
        base::Duration slowest{};
        for (const auto& [number, entry] : ledger.entries()) {
            if (number > earlier) {
                slowest = std::max(slowest, entry.refused > 0 ? base::Duration::max()
                                                              : entry.answered_at - entry.at);
            }
        }
        return slowest;
    }
    void stall_after(base::Duration delay, base::Duration length, std::size_t link = 0) {
        world.at(world.now() + delay, [this, link] { world.stall(link, true, true); });
        world.at(world.now() + delay + length, [this, link] { world.mend(link); });
    }
    const router::Router& at(HostId host) const { return *world.host(host).router; }
    std::uint16_t hops() const { return at(0).gossip().selected("m1")->hops; }
    const router::Traffic::Link& counts() const { return *at(0).traffic().find_link("m1"); }

    Ledger ledger;
    World world;
    Service small{0, {}, ledger};
    Service bulk{0, {}, ledger};
    Service server{1, {"s"}, ledger, true};

private:
    static Topology topology_of(const std::vector<Link>& links) {
        MachineId last = 0;
        for (const Link& link : links) {
            last = std::max({last, link.a, link.b});
        }
        Topology topology = Topology::of(last + 1);
        topology.links = links;
        return topology;
    }

    Checker checker_{{}};
};

}  // namespace

TEST_SUITE("sim.wide_area") {
    TEST_CASE("no request fails during a stall of 9 s, also behind a relay") {
        WideMesh mesh({wide_link(5'000, 80, 2, 1), wide_link(100'000, 1, 0, 2)});
        mesh.stall_after(seconds(1), seconds(9));
        CHECK(mesh.slowest_answer(12) < seconds(10));
        CHECK(mesh.at(2).traffic().find_link("m1")->suspect == 1);
        CHECK(mesh.at(2).traffic().find_link("m1")->down == 0);
    }

    TEST_CASE("a router that is frozen for longer than hello_timeout keeps its session") {
        for (const int pause_seconds : {3, 7, 12}) {
            WideMesh mesh({wide_link(100'000, 1)});
            mesh.world.at(mesh.world.now() + seconds(1),
                          [&] { mesh.world.pause(1, seconds(pause_seconds)); });
            CHECK(mesh.slowest_answer(4) < seconds(pause_seconds + 1));
            CHECK(mesh.counts().down == 0);
        }
    }

    TEST_CASE("a relay that stops in the midst of a slow transfer tells the caller") {
        WideMesh mesh({wide_link(256, 200, 2, 1), wide_link(100'000, 1, 0, 2)});
        mesh.bulk.send_to(mesh.world, "s", 1'000'000);
        mesh.pass(seconds(2));
        mesh.world.stop(2);
        mesh.pass(seconds(1));
        CHECK(mesh.ledger.entries().at(1).refusal.code == "no-route");
        CHECK(mesh.ledger.entries().at(1).is_said_not_run);
    }

    TEST_CASE("a link that stays silent is dead after 15 s, and callers are told within 21 s") {
        WideMesh mesh({wide_link(5'000, 80)});
        mesh.world.stall(0, true, true);
        mesh.small.send_to(mesh.world, "s");
        mesh.pass(seconds(9));
        CHECK(mesh.ledger.codes().empty());
        mesh.pass(seconds(12));
        CHECK(mesh.ledger.entries().at(1).refusal.code == "link-lost");
    }

    TEST_CASE("a forgotten connection is replaced, and the session goes on") {
        for (const int round_trip_ms : {1, 30, 600}) {
            WideMesh mesh({wide_link(10'000, round_trip_ms)});
            mesh.world.at(mesh.world.now() + seconds(3), [&] { mesh.world.rebind(0); });
            CHECK(mesh.slowest_answer(10) < seconds(1) + 8 * milliseconds(round_trip_ms));
            CHECK(mesh.counts().resumed == 1);
            CHECK(mesh.counts().down == 0);
        }
    }

    TEST_CASE("on a LAN, requests take another route within a second, idle before or not") {
        for (const int delay_ms : {0, 3'050}) {
            WideMesh mesh(with_detour(wide_link(100'000, 1)));
            mesh.stall_after(milliseconds(delay_ms), seconds(100));
            mesh.pass(milliseconds(1));
            CHECK(mesh.slowest_answer(6) < seconds(1));
        }
    }

    TEST_CASE("on a LAN, the route changes within a second if only streams use the link") {
        WideMesh mesh(with_detour(wide_link(100'000, 1)));
        const base::Bytes frame(100, 0);
        for (int i = 0; i < 40; ++i) {  // the last 900 ms are in the stall
            if (i == 31) {
                mesh.world.stall(0, true, true);
            }
            mesh.world.host(0).router->streams().send("m1", frame, {}, nullptr, mesh.world.now());
            mesh.world.ask(0, {.name = "status", .texts = {}, .flags = {}, .numbers = {}});
            mesh.pass(milliseconds(100));
        }
        CHECK(mesh.hops() == 2);
    }

    TEST_CASE(
        "on a LAN, requests with reruns go to another instance within a second, by every policy") {
        for (const char* policy : {"nearest", "round-robin", "least-conn", "random"}) {
            WideMesh mesh({wide_link(100'000, 1), wide_link(100'000, 1, 0, 2)});
            Service second(2, {"s"}, mesh.ledger, true);
            second.attach(mesh.world);
            mesh.world.ask(
                0, {.name = "policy",
                    .texts = {{"service", "s"}, {"policy", std::string(policy) + " reruns=1"}},
                    .flags = {},
                    .numbers = {}});
            mesh.world.at(mesh.world.now() + seconds(2), [&] { mesh.world.crash(1, true); });
            CHECK(mesh.slowest_answer(6) < seconds(1));
        }
    }

    TEST_CASE("an envelope that took another route isn't sent again on the new connection") {
        for (const std::size_t padding : {0U, 20'000U, 3'000'000U}) {
            WideMesh mesh(with_detour(wide_link(100'000, 1)));
            mesh.world.rebind(0);
            mesh.stall_after({}, seconds(3));
            mesh.bulk.send_to(mesh.world, "s", padding);
            mesh.pass(seconds(10));
            CHECK(mesh.counts().resumed == 1);
            CHECK(mesh.ledger.entries().at(1).delivered == 1);
            CHECK(mesh.at(1).neighbours().to("m0")->reassembly.bytes() == 0);
            CHECK(mesh.hops() == 1);
        }
    }

    TEST_CASE("an original that comes after its rerouted copy is dropped") {
        WideMesh mesh(with_detour(wide_link(100'000, 1)));
        mesh.world.stall(0, true, true);
        mesh.small.send_to(mesh.world, "s");
        mesh.pass(milliseconds(700));
        mesh.world.mend(0);
        mesh.pass(seconds(1));
        CHECK(mesh.ledger.entries().at(1).delivered == 1);
        CHECK(mesh.ledger.entries().at(1).unmarked == 1);
    }

    TEST_CASE("a large message has the link's rate, and small ones wait a few round trips") {
        for (const auto& [kbit, round_trip_ms] :
             {std::pair{256U, 200}, {1'000U, 30}, {3'000U, 600}, {10'000U, 30}}) {
            WideMesh mesh({wide_link(kbit, round_trip_ms)});
            const base::Instant begin = mesh.world.now();
            const std::size_t bytes_per_second = std::size_t{kbit} * 125;
            const std::size_t bytes = std::min<std::size_t>(30 * bytes_per_second, 15'000'000);
            mesh.bulk.send_to(mesh.world, "s", bytes);
            mesh.pass(seconds(5));  // the first window may be too large
            CHECK(mesh.slowest_answer(25) < milliseconds(4 * round_trip_ms + 400));
            CHECK(mesh.ledger.entries().at(1).answered_at - begin <
                  milliseconds(1'200 * bytes / bytes_per_second));
            CHECK(mesh.counts().suspect == 0);
        }
    }

    TEST_CASE("a sender behind a relay waits for a thin link for longer than hold_timeout") {
        router::Options options;
        options.terminal.queue = 1U << 20U;
        options.terminal.hold_timeout = seconds(4);
        WideMesh mesh({wide_link(256, 200, 2, 1), wide_link(10'000, 1, 0, 2)}, options);
        for (int i = 0; i < 30; ++i) {
            mesh.bulk.send_to(mesh.world, "s@m1", 100'000);
            mesh.pass(milliseconds(100));
        }
        mesh.pass(seconds(120));
        CHECK(mesh.ledger.codes().empty());
        CHECK(mesh.ledger.answers() == 30);
    }

    TEST_CASE("an idle link carries few bytes, also with short stalls") {
        WideMesh mesh({wide_link(10'000, 30)});
        const std::uint64_t before = mesh.world.bytes_over_links();
        for (int i = 0; i < 30; ++i) {
            mesh.stall_after(milliseconds(19'300 * i), seconds(2));
        }
        mesh.pass(seconds(600));
        CHECK(mesh.world.bytes_over_links() - before < 600 * 40);
        CHECK(mesh.counts().suspect == 0);
    }

    TEST_CASE("routes leave a link that becomes slow or lossy, and come back") {
        for (const auto& [delay_ms, loss] : {std::pair{150, 0U}, {1, 100U}}) {
            WideMesh mesh(with_detour(wide_link(100'000, 2)));
            CHECK(mesh.hops() == 1);
            mesh.world.degrade(0, milliseconds(delay_ms), loss);
            CHECK(mesh.slowest_answer(40) < seconds(2));
            CHECK(mesh.slowest_answer(30) < milliseconds(10));
            mesh.world.degrade(0, milliseconds(1), 0);
            mesh.pass(seconds(400));
            CHECK(mesh.hops() == 1);
        }
    }

    TEST_CASE("a written cost, or the setting, keeps the penalty away") {
        router::Options off;
        off.gossip.link_quality = false;
        CHECK(WideMesh(with_detour(wide_link(10'000, 300))).hops() == 2);
        CHECK(WideMesh(with_detour(wide_link(10'000, 300)), off).hops() == 1);
        std::vector<Link> links = with_detour(wide_link(10'000, 300));
        links[0].cost_at_a = links[1].cost_at_a = 2;
        CHECK(WideMesh(links).hops() == 1);
    }

    TEST_CASE("a route doesn't move under its own load") {
        WideMesh mesh(with_detour(wide_link(1'000, 10)));
        const std::uint64_t version = mesh.at(0).gossip().selected_version();
        for (int i = 0; i < 1'000; ++i) {  // whole frames, so they fill the queue
            mesh.bulk.send_to(mesh.world, "s", 7'000);
            mesh.pass(milliseconds(50));
        }
        mesh.pass(seconds(60));
        CHECK(mesh.ledger.answers() == 1'000);
        CHECK(mesh.at(0).gossip().selected_version() == version);
    }
}

}  // namespace jetway::sim
