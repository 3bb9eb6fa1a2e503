#include <doctest/doctest.h>

#include "sim/world.h"

namespace jetway::sim {

TEST_SUITE("sim.clone") {
    TEST_CASE("a clone stays out while the original runs, and gets in when it has ended") {
        using std::chrono::seconds;
        base::Random random(1);
        World world(*make_topology("line", 4, random), {}, 1);
        for (HostId host = 0; host < 4; ++host) {
            world.start(host, 10);
        }
        world.run_until(world.now() + seconds(1));
        const auto incarnation_at = [&world](HostId host) {
            const auto known = world.host(host).router->gossip().find("m0");
            return known && known->catalog ? known->catalog->incarnation : 0;
        };
        world.start(world.add_twin(0, 3), 20);
        world.run_until(world.now() + seconds(60));
        CHECK(incarnation_at(1) == 10);
        CHECK(incarnation_at(3) == 10);
        CHECK(world.host(3).router->neighbours().to("m0") == nullptr);

        world.crash(0, true);
        world.run_until(world.now() + seconds(7));
        CHECK(incarnation_at(1) == 20);
    }
}

}  // namespace jetway::sim
