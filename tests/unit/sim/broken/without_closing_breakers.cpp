#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.without_closing_breakers") {
    TEST_CASE("the simulator finds a breaker that stays open") {
        CHECK(testing::first_violation(300, "never closes", {.works = {Work::messages}}) != "");
    }
}

}  // namespace jetway::sim
