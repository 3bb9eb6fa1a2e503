#include <doctest/doctest.h>

#include "tests/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("if a reset stream leaves its timeout behind, the simulator finds a break") {
        // Only small meshes go quiet for long. About one run in 300 of these finds the bug.
        const std::string found = jetway::sim::testing::first_violation(
            2'000, "it broke, and no fault explains it", {.least_machines = 3, .most_machines = 3});
        CHECK_MESSAGE(!found.empty(), found);
    }
}
