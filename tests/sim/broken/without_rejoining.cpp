#include <doctest/doctest.h>

#include "tests/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("if a settled router ignores the seed, the simulator finds a split mesh") {
        // Every eighth run has a mesh with seeds.
        const std::string found =
            jetway::sim::testing::first_violation(3'000, "the mesh is split", {}, 8);
        CHECK_MESSAGE(!found.empty(), found);
    }
}
