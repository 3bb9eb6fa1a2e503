#include "gossip/own_machine.h"

#include <doctest/doctest.h>

#include <vector>

namespace jetway::gossip::testing {

TEST_SUITE("gossip.overtaker") {
    TEST_CASE(
        "a higher number is overtaken at once, then after 100 ms, 200 ms and so on, up to 10 s") {
        Overtaker overtaker;
        base::Instant now{std::chrono::seconds(1'000)};
        std::vector<std::int64_t> waits;  // in ms
        for (std::uint64_t number = 1; number <= 10; ++number) {
            overtaker.hear(number, now);
            const base::Instant due = std::max(now, overtaker.due());
            waits.push_back(base::to_microseconds(due - now) / 1'000);
            now = due;
            CHECK(overtaker.take(now) == number);
        }
        CHECK(waits == std::vector<std::int64_t>{0, 100, 200, 400, 800, 1'600, 3'200, 6'400, 10'000,
                                                 10'000});
    }
}

}  // namespace jetway::gossip::testing
