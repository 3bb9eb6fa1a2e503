#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.without_once") {
    TEST_CASE("the simulator finds the failover of a call that may have run") {
        CHECK(testing::first_violation(300, "runs twice") != "");
    }
}

}  // namespace jetway::sim
