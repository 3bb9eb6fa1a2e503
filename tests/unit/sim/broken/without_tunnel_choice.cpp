#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

TEST_SUITE("sim.access") {
    TEST_CASE("if streams take no tunnel, the simulator finds one in the open") {
        const std::string found = jetway::sim::testing::first_violation(3'000, "in the open");
        MESSAGE(found);
        CHECK(!found.empty());
    }
}
