#include "sim/workloads/durable_messages.h"
#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.durable_messages") {
    TEST_CASE("without the marks of a restored flow, a message runs again unmarked") {
        CHECK(testing::finds_in_delivery("without its mark", run_durable_messages));
    }
}

}  // namespace jetway::sim
