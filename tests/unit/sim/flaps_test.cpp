#include <doctest/doctest.h>

#include "tests/unit/sim/scenario.h"

namespace jetway::sim::flap_tests {

using std::chrono::minutes;
using std::chrono::seconds;

// The first link leads from m0 to m1.
struct Flapping : Scenario {
    using Scenario::Scenario;

    void flap(int times, base::Duration silence = seconds(10)) {
        for (int i = 0; i < times; ++i) {
            pass(seconds(3));
            world.stall(0, true, true);
            pass(silence);
            world.mend(0);
            pass(seconds(12));
        }
    }
    std::uint16_t hops() { return at(0).gossip().selected("m1")->hops; }
};

TEST_SUITE("sim.flaps") {
    TEST_CASE("routes avoid a link from its third failure on, and return after some minutes") {
        for (const int silence : {10, 30}) {  // the link is suspect, or ends
            CAPTURE(silence);
            Flapping mesh(Scenario::linked(3, {{0, 1}, {0, 2}, {2, 1}}));
            mesh.flap(2, seconds(silence));
            CHECK(mesh.hops() == 1);
            mesh.flap(1, seconds(silence));
            CHECK(mesh.hops() == 2);
            mesh.pass(minutes(6));
            CHECK(mesh.hops() == 1);
        }
    }

    TEST_CASE("an only path is used at once, however often it fails") {
        Flapping mesh(Scenario::linked(2, {{0, 1}}));
        mesh.flap(5);
        CHECK(mesh.at(0).gossip().selected("m1")->cost == 1 + router::Flaps::penalty);
    }

    TEST_CASE("restarts of a neighbour are no flaps") {
        Flapping mesh(Scenario::linked(3, {{0, 1}, {0, 2}, {2, 1}}));
        for (std::uint64_t life = 1; life <= 4; ++life) {
            mesh.world.crash(1, true);
            mesh.pass(seconds(10));
            mesh.world.start(1, 2'000 * life);
            mesh.pass(seconds(15));
        }
        CHECK(mesh.hops() == 1);
    }
}

}  // namespace jetway::sim::flap_tests
