#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.pipeline") {
    TEST_CASE("if a client can push back only by not reading, a stage loses messages") {
        CHECK(testing::first_violation(60, "too much waits for", {.most_machines = 4}) != "");
    }
}

}  // namespace jetway::sim
