#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.broken_delivery") {
    TEST_CASE("if a message that may have begun is released, it runs again after its crash") {
        CHECK(testing::finds_in_delivery("ran again after it was in a crash"));
    }
}

}  // namespace jetway::sim
