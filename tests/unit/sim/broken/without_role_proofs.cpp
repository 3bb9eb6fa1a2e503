#include <doctest/doctest.h>

#include "tests/unit/sim/role_mesh.h"

TEST_SUITE("sim.roles") {
    TEST_CASE("the simulator finds a router that believes an announced role") {
        std::string found;
        for (std::uint64_t seed = 1; seed <= 20 && found.empty(); ++seed) {
            found = jetway::sim::RoleMesh(seed).run();
        }
        MESSAGE(found);
        CHECK(found.ends_with("believes an announced role"));
    }
}
