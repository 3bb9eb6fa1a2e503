#include <doctest/doctest.h>

#include "tests/unit/sim/confined_mesh.h"

namespace jetway::router {

ConfinementCheck skipped_confinement_check = ConfinementCheck::count;

TEST_SUITE("sim.confined") {
    TEST_CASE("the simulator finds each missing check of a confined member") {
        REQUIRE(sim::confined::first_breach() == "");
        for (int check = 0; check < static_cast<int>(ConfinementCheck::count); ++check) {
            skipped_confinement_check = static_cast<ConfinementCheck>(check);
            const std::string found = sim::confined::first_breach();
            MESSAGE("without check ", check, ": ", found);
            CHECK(found != "");
        }
    }
}

}  // namespace jetway::router
