#include "router/discovery/growth.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

TEST_SUITE("discovery.growth") {
    TEST_CASE("growth is fast while many machines join, but never for long") {
        using std::chrono::milliseconds;
        const auto fast_time = [](base::Duration interval) {
            Growth growth;
            base::Duration time{};
            base::Instant now{std::chrono::hours(1)};
            for (int machine = 0; machine < 1'000; ++machine, now += interval) {
                growth.on_joined(now);
                time += growth.is_fast(now) ? interval : base::Duration{};
            }
            CHECK(!growth.is_fast(now + Growth::window));
            return time;
        };
        CHECK(fast_time(milliseconds(200)) == base::Duration{});
        CHECK(fast_time(milliseconds(50)) > Growth::wait_max / 2);
        CHECK(fast_time(milliseconds(50)) <= Growth::wait_max);
    }
}

}  // namespace jetway::discovery
