#include <doctest/doctest.h>

#include "sim/run.h"

namespace jetway::sim {

TEST_SUITE("sim.shortcut") {
    TEST_CASE("if the shortcut ignores a direct link, its routers write other bytes") {
        bool differs = false;
        for (std::uint64_t seed = 1; seed <= 75 && !differs; ++seed) {
            const Outcome general = run(seed, {.most_machines = 6, .takes_shortcuts = false});
            REQUIRE(general.violation == "");
            differs = general.direct_flows > 0 &&
                      run(seed, {.most_machines = 6}).output_hash != general.output_hash;
        }
        CHECK(differs);
    }
}

}  // namespace jetway::sim
