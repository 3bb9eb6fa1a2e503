#include <doctest/doctest.h>

#include "tests/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("if a reset stream leaves its timeout behind, the simulator finds a break") {
        const std::string found =
            jetway::sim::testing::first_violation(3'000, "it broke, and no fault explains it");
        CHECK_MESSAGE(!found.empty(), found);
    }
}
