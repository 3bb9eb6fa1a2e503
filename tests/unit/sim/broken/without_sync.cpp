#include "sim/workloads/durable_messages.h"
#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.durable_messages") {
    TEST_CASE("a message that is confirmed before the sync can be lost") {
        CHECK(testing::finds_in_delivery("is lost", run_durable_messages));
    }
}

}  // namespace jetway::sim
