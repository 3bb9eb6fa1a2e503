#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("if a patch removes no service, the simulator finds a false catalog") {
        CHECK_FALSE(jetway::sim::testing::first_violation(300, "false catalog", {}, 7).empty());
    }
}
