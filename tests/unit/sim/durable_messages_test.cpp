#include "sim/workloads/durable_messages.h"

#include <doctest/doctest.h>

namespace jetway::sim {

TEST_SUITE("sim.durable_messages") {
    TEST_CASE("no fault loses a durable message, or repeats it without a cause") {
        for (std::uint64_t seed = 1; seed <= 300; ++seed) {
            CAPTURE(seed);
            CHECK(run_durable_messages(seed).violation == "");
        }
    }
}

}  // namespace jetway::sim
