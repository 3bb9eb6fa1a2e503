#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("if a reset stream leaves its timeout behind, the simulator finds a break") {
        // Only small meshes go quiet for long.
        const std::string found = jetway::sim::testing::first_violation(
            2'000, " fails with timeout",
            {.most_machines = 3, .works = {jetway::sim::Work::byte_streams}});
        MESSAGE(found);
        CHECK(!found.empty());
    }
}
