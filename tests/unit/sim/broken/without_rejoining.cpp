#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("if a settled router ignores the seed, the simulator finds a split mesh") {
        const std::string found = jetway::sim::testing::first_violation(
            375, "the mesh is split", {.network = jetway::sim::Network::Kind::seeded}, 73);
        CHECK_MESSAGE(!found.empty(), found);
    }
}
