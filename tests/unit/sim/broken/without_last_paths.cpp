#include <doctest/doctest.h>

#include "tests/unit/sim/broken/seeds.h"

namespace jetway::sim {

TEST_SUITE("sim.without_last_paths") {
    TEST_CASE("without last paths the simulator finds calls that fail beside a direct link") {
        const RunOptions flows{
            .most_machines = 4, .network = Network::Kind::joined, .works = {Work::flows}};
        CHECK(testing::first_violation(1'000, "fails with no-route", flows, 116) != "");
    }
}

}  // namespace jetway::sim
