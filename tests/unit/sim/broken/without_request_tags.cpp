#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.without_request_tags") {
    TEST_CASE("the simulator finds a request without its tag") {
        CHECK(testing::first_violation(300, "fails with link-lost") != "");
    }
}

}  // namespace jetway::sim
