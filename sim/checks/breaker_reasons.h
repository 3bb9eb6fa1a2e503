// BreakerReasons: says from the other calls to a service whether its breaker had a reason to refuse one.
#pragma once

#include <algorithm>
#include <vector>

#include "sim/world/service.h"

namespace jetway::sim {

class BreakerReasons {
public:
    // Ten times the longest `eject` of the simulator's policies, and then a trial without a result.
    static constexpr base::Duration blocking_time_max = std::chrono::seconds(10 * 2 + 30);

    // A request counts until its answer. It is a failure if that takes `timeout`, or is an error.
    // A request from before the breaker is no failure.
    void add(const Ledger::Entry& call, base::Duration timeout, bool has_breaker) {
        const bool is_refused = call.refused > 0;
        if (is_refused && call.last_news - call.at <= 4 * local_latency) {
            return;  // it has not left its router
        }
        const base::Instant end = is_refused ? call.last_news : call.answered_at;
        if (has_breaker && (is_refused || end - call.at >= timeout)) {
            insert(failures_, std::min(end, call.at + timeout));
        }
        insert(begins_, call.at);
        insert(ends_, std::min(end, call.at + timeout));
    }

    // The simulator's policies allow three requests at a time.
    bool explains(const Ledger::Entry& call) const {
        const auto begun = std::ranges::upper_bound(begins_, call.last_news) - begins_.begin();
        const auto ended = std::ranges::lower_bound(ends_, call.at) - ends_.begin();
        const auto later = std::ranges::lower_bound(failures_, call.last_news);
        const bool has_failed = later != failures_.begin();
        const bool may_be_on_trial = has_failed && begun > ended;
        return (has_failed && call.at - *std::prev(later) <= blocking_time_max) ||
               may_be_on_trial || begun - ended >= 3;
    }

private:
    static void insert(std::vector<base::Instant>& sorted, base::Instant time) {
        sorted.insert(std::ranges::upper_bound(sorted, time), time);
    }

    std::vector<base::Instant> begins_;
    std::vector<base::Instant> ends_;
    std::vector<base::Instant> failures_;
};

}  // namespace jetway::sim
