#include "sim/workloads/pipeline.h"

#include <doctest/doctest.h>

namespace jetway::sim {

TEST_SUITE("sim.pipeline") {
    TEST_CASE("a slow stage loses nothing, and what a closing one gives up is reported") {
        for (std::uint64_t seed = 1; seed <= 12; ++seed) {
            CAPTURE(seed);
            CHECK(run_pipeline(seed).violation == "");
        }
    }
}

}  // namespace jetway::sim
