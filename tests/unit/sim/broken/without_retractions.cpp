#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

TEST_SUITE("sim.checker") {
    TEST_CASE("without retractions the simulator finds routes to what is gone") {
        const std::string found = jetway::sim::testing::first_violation(300, " reaches ", {}, 29);
        CHECK_MESSAGE(found.find("has not settled") != std::string::npos, found);
    }
}
