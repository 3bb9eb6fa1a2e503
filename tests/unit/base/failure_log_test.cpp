#include "base/failure_log.h"

#include <doctest/doctest.h>

namespace jetway::base {

TEST_SUITE("base.failure_log") {
    const Report report{Report::Level::warning, "it failed", {{"peer", "b"}}};
    const Instant start = Instant() + std::chrono::hours(1);

    TEST_CASE(
        "a failure is reported at once, and while it is repeated once a minute with the count") {
        FailureLog log;
        REQUIRE(log.note("b expired", report, start));
        for (int second = 1; second < 60; ++second) {
            CHECK_FALSE(log.note("b expired", report, start + std::chrono::seconds(second)));
        }
        CHECK(log.note("b refused", report, start));  // another failure is reported at once
        const auto again = log.note("b expired", report, start + std::chrono::seconds(60));
        REQUIRE(again);
        CHECK(again->fields.back() == std::make_pair(std::string("repeated"), std::string("59")));
        CHECK(again->event == "it failed");
        const auto later = log.note("b expired", report, start + std::chrono::seconds(120));
        REQUIRE(later);
        CHECK(later->fields.size() == 1);
    }

    TEST_CASE("endless failures use limited memory and few reports") {
        FailureLog log;
        std::size_t said = 0;
        for (int i = 0; i < 10'000; ++i) {
            said += log.note("peer " + std::to_string(i), report, start) ? 1U : 0U;
        }
        CHECK(said == FailureLog::most + 1);
        // Old kinds make room for new ones.
        CHECK(log.note("fresh", report, start + FailureLog::quiet));
        CHECK(log.note("fresh too", report, start + FailureLog::quiet));
    }
}

}  // namespace jetway::base
