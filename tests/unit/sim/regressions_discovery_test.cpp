// Routers that have settled on their links, and then need the seed or a spare link.
#include <doctest/doctest.h>

#include "tests/unit/sim/scenario.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Six machines with the seed m0. Their links form a ring, so most have none to the seed.
struct SeededRing : Scenario {
    static constexpr HostId machines = 6;

    static Topology network(std::uint64_t bandwidth) {
        base::Random random(1);
        Topology topology = *make_topology("mesh", machines, random);
        topology.seeds = {0};
        topology.neighbours = 2;
        for (MachineId id = 0; id < machines; ++id) {
            topology.machines[id].address = "192.168.1." + std::to_string(id + 1) + ":9001";
        }
        for (Link& link : topology.links) {
            link.a_dials = link.b_dials = false;
            link.bandwidth = bandwidth;
        }
        return topology;
    }

    explicit SeededRing(std::uint64_t bandwidth = 0) : Scenario(network(bandwidth)) {
        pass(seconds(30));
        REQUIRE(is_whole(0));
    }

    // True if the machines from `first` on have sound routes to each other.
    bool is_whole(HostId first) {
        for (HostId from = first; from < machines; ++from) {
            for (HostId to = first; to < machines; ++to) {
                if (from != to && !has_sound_route(from, to)) {
                    return false;
                }
            }
        }
        return true;
    }
    bool has_sound_route(HostId from, HostId to) {
        const gossip::LearnedRoute* route = at(from).gossip().selected(world.host(to).name);
        return route != nullptr && !gossip::is_suspect(route->cost);
    }
    bool has_link_to_seed(HostId host) { return at(host).neighbours().to("m0") != nullptr; }
    HostId far_from_seed() {
        HostId host = 1;
        while (has_link_to_seed(host)) {
            REQUIRE(++host < machines);
        }
        return host;
    }
};

}  // namespace

TEST_SUITE("sim.regressions.discovery") {
    TEST_CASE("routers that have settled without the seed dial it when it is back") {
        SeededRing mesh;
        mesh.world.crash(0, false);
        mesh.pass(seconds(30));
        REQUIRE(mesh.is_whole(1));
        for (HostId host = 1; host < SeededRing::machines; ++host) {
            REQUIRE(mesh.at(host).neighbours().size() == 2);
            REQUIRE(mesh.at(host).gossip().selected("m0") == nullptr);
        }

        // The seed has lost its stored addresses, so the others must come to it.
        mesh.world.host(0).records = {};
        mesh.world.start(0, 2'000);
        REQUIRE(mesh.world.host(0).membership->reached().empty());
        mesh.pass(seconds(5));
        CHECK(mesh.is_whole(0));
    }

    TEST_CASE("a router whose links are all suspect probes the seed before they are down") {
        struct Meetings : Observer {
            void on_story(World&, const std::string& line) override { lines.insert(line); }
            bool tracing() const override { return true; }
            std::set<std::string> lines;
        } meetings;
        SeededRing mesh;
        mesh.world.observe(&meetings);
        const HostId far = mesh.far_from_seed();
        const std::string name = mesh.world.host(far).name;
        Service& sender = mesh.service(far);
        // A link falls under suspicion soon only if it is in use.
        for (HostId other = 1; other < SeededRing::machines; ++other) {
            if (other != far) {
                mesh.world.stall(mesh.world.topology().link_between(far, other), true, true);
                sender.send_to(mesh.world, "echo@" + mesh.world.host(other).name);
            }
        }
        const auto are_all_suspect = [&] {
            bool all = true;
            mesh.at(far).neighbours().for_each(
                [&all](const router::Neighbour& one) { all = all && one.is_suspect; });
            return all;
        };
        REQUIRE(mesh.reaches(are_all_suspect, seconds(2)));
        REQUIRE(mesh.way(far, "m0").reachable());
        REQUIRE_FALSE(mesh.way(far, "m0").is_sound());

        mesh.pass(seconds(2));
        CHECK(meetings.lines.contains(name + " meets m0"));
        CHECK(mesh.has_sound_route(far, 0));
    }

    TEST_CASE("a spare link is dropped only when no envelope is under way on it") {
        SeededRing mesh(20'000);
        const HostId far = mesh.far_from_seed();
        mesh.service(0, {"sink"});
        mesh.world.crash(far, false);
        mesh.pass(seconds(30));
        mesh.world.start(far, 2'000);
        Service& sender = mesh.service(far);
        mesh.pass(seconds(2));
        REQUIRE(mesh.has_link_to_seed(far));
        const base::Instant linked_at = mesh.at(far).neighbours().to("m0")->since;

        const std::uint64_t large = sender.send_to(mesh.world, "sink", 400'000);
        mesh.pass(seconds(15));
        REQUIRE(mesh.sent(large).delivered == 0);
        REQUIRE(mesh.has_link_to_seed(far));
        CHECK(mesh.at(far).neighbours().to("m0")->since == linked_at);
        CHECK(mesh.at(far).neighbours().to("m0")->kept_bytes() > 0);

        mesh.pass(seconds(15));
        CHECK(mesh.sent(large).delivered == 1);
        CHECK(mesh.sent(large).unmarked == 1);
        CHECK_FALSE(mesh.has_link_to_seed(far));
    }
}

}  // namespace jetway::sim
