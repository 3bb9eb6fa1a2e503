#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.broken_delivery") {
    TEST_CASE("if the last router delivers a number again, a message runs twice") {
        CHECK(testing::finds_in_delivery("runs twice"));
    }
}

}  // namespace jetway::sim
