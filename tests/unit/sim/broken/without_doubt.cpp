#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.without_doubt") {
    TEST_CASE("the simulator finds an error that denies a run") {
        CHECK(testing::first_violation(300, "its error says that it has not", {}, 14) != "");
    }
}

}  // namespace jetway::sim
