#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.pipeline") {
    TEST_CASE("if a router ignores the backlogs of its clients, a stage loses messages") {
        CHECK(testing::first_violation(120, "0 others reported", {.most_machines = 4}, 38) != "");
    }
}

}  // namespace jetway::sim
