#include "router/pools/job_verdict.h"

#include <doctest/doctest.h>

namespace jetway::router {

TEST_SUITE("router.job_verdict") {
    TEST_CASE("access counts first, and a grant counts as a worker") {
        using enum JobFacts::Access;
        using enum JobFacts::Workers;
        using enum JobVerdict;
        const std::vector<std::pair<JobFacts, JobVerdict>> table{
            {{allowed, present, false}, queue},
            {{allowed, elsewhere, false}, leave_to_core},
            {{allowed, none, false}, refuse_without_worker},
            {{allowed, elsewhere, true}, queue},
            {{allowed, none, true}, queue},
            {{forbidden, present, true}, leave_to_core},
            {{forbidden, none, false}, leave_to_core},
            {{no_hairpin, present, false}, refuse_hairpin},
            {{lacks_tunnel, present, false}, leave_to_core},
            {{lacks_tunnel, present, true}, decline_grant},
        };
        for (std::size_t row = 0; row < table.size(); ++row) {
            CAPTURE(row);
            CHECK(verdict_on(table[row].first) == table[row].second);
        }
    }
}

}  // namespace jetway::router
