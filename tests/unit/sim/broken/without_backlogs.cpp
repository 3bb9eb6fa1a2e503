#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.pipeline") {
    TEST_CASE("if a router ignores the backlogs of its clients, too much waits for a stage") {
        CHECK(testing::first_violation(60, "too much waits for", {.most_machines = 4}) != "");
    }
}

}  // namespace jetway::sim
