#include <doctest/doctest.h>

#include "sim/run.h"
#include "tests/unit/watchdog.h"

namespace jetway::sim {

TEST_SUITE("sim.shortcut") {
    TEST_CASE("routers write the same bytes with and without the shortcut") {
        watchdog::raise_limit(900);
        Totals totals;
        for (std::uint64_t seed = 1; seed <= JETWAY_SEEDS; ++seed) {
            CAPTURE(seed);
            const bool is_tracing = seed % 2 == 0;
            const Outcome with = run(seed, {.most_machines = 6, .is_tracing = is_tracing});
            const Outcome without =
                run(seed, {.most_machines = 6, .takes_shortcuts = false, .is_tracing = is_tracing});
            CHECK(with.violation.empty());
            CHECK(with.output_hash == without.output_hash);
            CHECK(with.fingerprint == without.fingerprint);
            totals.add(with);
        }
        CHECK(totals.sent > 0);
        CHECK((JETWAY_SEEDS < 50 || totals.direct_flows > 0));
    }
}

}  // namespace jetway::sim
