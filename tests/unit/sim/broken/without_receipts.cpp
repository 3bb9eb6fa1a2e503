#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.broken_delivery") {
    TEST_CASE("if a lost receipt counts as handled, a message is lost without an error") {
        CHECK(testing::finds_in_delivery("neither handled nor reported"));
    }
}

}  // namespace jetway::sim
