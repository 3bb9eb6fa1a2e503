#include "sim/workloads/lagging_consumers.h"
#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.lagging_consumers") {
    TEST_CASE("if no message is recalled, some wait beside an idle consumer") {
        CHECK(testing::finds_in_delivery("beside an idle consumer", run_lagging_consumers));
    }
}

}  // namespace jetway::sim
