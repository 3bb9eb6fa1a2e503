// Many routers that start at once, and know only their seeds.
#include <doctest/doctest.h>

#include "sim/world/world.h"

namespace jetway::sim {

namespace {

constexpr HostId starting_machines = 24;

Topology network_with_one_seed(base::Duration latency) {
    base::Random random(1);
    Topology topology = *make_topology("mesh", starting_machines, random);
    topology.seeds = {0};
    for (MachineId id = 0; id < starting_machines; ++id) {
        topology.machines[id].address = "192.168.1." + std::to_string(id + 1) + ":9001";
    }
    for (Link& link : topology.links) {
        link.a_dials = link.b_dials = false;
        link.latency = latency;
    }
    return topology;
}

// Counts the routes that the machines besides the seed lack to each other.
std::size_t missing_routes(const World& world) {
    std::size_t missing = 0;
    for (HostId from = 1; from < world.hosts(); ++from) {
        const gossip::Gossip& gossip = world.host(from).router->gossip();
        for (HostId to = 1; to < world.hosts(); ++to) {
            missing += to != from && gossip.selected(world.host(to).name) == nullptr ? 1U : 0U;
        }
    }
    return missing;
}

}  // namespace

TEST_SUITE("sim.mass_start") {
    TEST_CASE("a mesh outlives a seed that ends before the routers have dialled each other") {
        using std::chrono::milliseconds;
        for (const int latency_ms : {1, 200}) {
            for (const std::string end : {"stop", "crash", "power failure"}) {
                CAPTURE(latency_ms);
                CAPTURE(end);
                World world(network_with_one_seed(milliseconds(latency_ms)), {}, 1);
                const auto pass = [&](int ms) { world.run_until(world.now() + milliseconds(ms)); };
                for (HostId host = 0; host < world.hosts(); ++host) {
                    world.start(host, 1'000);
                }
                for (int step = 0; missing_routes(world) > 0; ++step) {
                    REQUIRE(step < 100);
                    pass(100);
                }
                pass(1'000);
                REQUIRE(world.host(0).router->neighbours().size() == starting_machines - 1);

                end == "stop" ? world.stop(0) : world.crash(0, end == "power failure");
                pass(25'000);
                CHECK(missing_routes(world) == 0);
            }
        }
    }
}

}  // namespace jetway::sim
