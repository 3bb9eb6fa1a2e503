#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

TEST_SUITE("sim.access") {
    TEST_CASE("without the access check of streams, the simulator finds an excluded caller") {
        const std::string found =
            jetway::sim::testing::first_violation(3'000, "an access rule excludes");
        MESSAGE(found);
        CHECK(!found.empty());
    }
}
