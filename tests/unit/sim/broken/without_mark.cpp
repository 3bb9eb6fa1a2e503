#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.without_mark") {
    TEST_CASE("the simulator finds a copy that counts as never sent") {
        CHECK(testing::first_violation(300, "runs twice") != "");
    }
}

}  // namespace jetway::sim
