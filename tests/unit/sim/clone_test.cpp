#include <doctest/doctest.h>

#include "sim/world/world.h"

namespace jetway::sim {

namespace {

constexpr std::uint64_t original_start = 1'000;
constexpr std::uint64_t clone_start = 2'000;

// Four machines in a line. Each dials the next, and m0 gets a clone.
struct ClonedLine {
    static Topology line() {
        base::Random random(1);
        Topology topology = *make_topology("line", 4, random);
        for (Link& link : topology.links) {
            link.b_dials = false;
        }
        return topology;
    }
    ClonedLine() {
        for (HostId host = 0; host < 4; ++host) {
            world.start(host, original_start);
        }
        pass_seconds(20);
    }
    void pass_seconds(int count) { world.run_until(world.now() + std::chrono::seconds(count)); }
    // The start of the router that this one takes for m0.
    std::uint64_t m0_at(HostId host) const {
        const auto known = world.host(host).router->gossip().find("m0");
        if (!known || known->catalog == nullptr) {
            return 0;
        }
        return known->catalog->started != 0 ? known->catalog->started : known->catalog->incarnation;
    }
    void check_original_stays() {
        for (int second = 0; second < 90; ++second) {
            pass_seconds(1);
            REQUIRE(m0_at(1) == original_start);
            REQUIRE(m0_at(3) == original_start);
            REQUIRE(world.host(3).router->neighbours().to("m0") == nullptr);
        }
    }

    World world{line(), {}, 1};
};

}  // namespace

TEST_SUITE("sim.clone") {
    TEST_CASE("a clone stays out while the original runs, and gets in when it has ended") {
        ClonedLine mesh;
        mesh.world.start(mesh.world.add_twin(0, 3), clone_start);
        mesh.check_original_stays();
        mesh.world.crash(0, true);
        mesh.pass_seconds(7);
        CHECK(mesh.m0_at(1) == clone_start);
    }

    TEST_CASE("a clone stays out while the original restarts") {
        for (const HostId dialled : {HostId{1}, HostId{3}}) {
            ClonedLine mesh;
            mesh.world.start(mesh.world.add_twin(0, dialled), clone_start);
            mesh.pass_seconds(20);
            mesh.world.shut_down(0, std::chrono::seconds(1));
            mesh.pass_seconds(5);
            mesh.world.start(0, clone_start + 1'000);
            mesh.pass_seconds(60);
            CHECK(mesh.m0_at(3) == clone_start + 1'000);
            mesh.world.shut_down(0, std::chrono::seconds(1));
            mesh.pass_seconds(20);
            CHECK(mesh.m0_at(3) == clone_start);
        }
    }

    TEST_CASE("a clone whose clock is behind leaves again") {
        ClonedLine mesh;
        mesh.world.start(mesh.world.add_twin(0, 3), 1);
        mesh.check_original_stays();
    }

    TEST_CASE("a clone that got in during a partition leaves after it") {
        ClonedLine mesh;
        mesh.world.cut(0);
        mesh.pass_seconds(2);
        mesh.world.start(mesh.world.add_twin(0, 3), clone_start);
        mesh.pass_seconds(1);
        CHECK(mesh.m0_at(3) == clone_start);
        mesh.world.mend(0);
        mesh.pass_seconds(6);
        mesh.check_original_stays();
    }
}

}  // namespace jetway::sim
