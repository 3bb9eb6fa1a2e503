#include <doctest/doctest.h>

#include "tests/unit/sim/role_mesh.h"

TEST_SUITE("sim.roles") {
    TEST_CASE("exactly those calls succeed that the certified roles allow") {
        std::size_t answers = 0;
        for (std::uint64_t seed = 1; seed <= JETWAY_SEEDS; ++seed) {
            CAPTURE(seed);
            jetway::sim::RoleMesh mesh(seed);
            CHECK(mesh.run() == std::string());
            answers += mesh.answers();
        }
        CHECK(answers > JETWAY_SEEDS);
    }
}
