#include "sim/workloads/lagging_consumers.h"

#include <doctest/doctest.h>

namespace jetway::sim {

TEST_SUITE("sim.lagging_consumers") {
    TEST_CASE("messages leave a consumer that lags, and each has its one outcome") {
        for (std::uint64_t seed = 1; seed <= 300; ++seed) {
            CAPTURE(seed);
            CHECK(run_lagging_consumers(seed).violation == "");
        }
    }
}

}  // namespace jetway::sim
