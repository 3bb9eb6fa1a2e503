// PathRace: compares the round trip of a direct link with that of the routed path.
//
// Both are the shortest of a period, because queues only make them longer. Our own traffic queues
// on the direct link alone, so a loaded link gets more tolerance.
#pragma once

#include <algorithm>
#include <optional>

#include "base/time.h"

namespace jetway::router {

class PathRace {
public:
    // No relay can save much of a shorter round trip.
    static constexpr base::Duration short_round_trip = std::chrono::milliseconds(5);

    void on_direct(base::Duration round_trip) {
        direct_ = std::min(direct_.value_or(round_trip), round_trip);
    }
    std::optional<base::Duration> direct() const { return direct_; }

    // Returns the number of a probe that takes the routed path now.
    std::uint64_t begin_probe(base::Instant now) {
        probed_at_ = now;
        routed_.reset();
        return ++probe_;
    }
    void on_echo(std::uint64_t probe, base::Instant now) {
        if (probe == probe_ && probed_at_ && !routed_) {
            routed_ = now - *probed_at_;
        }
    }
    bool has_probed() const { return probed_at_.has_value(); }

    // While the echo is missing, the routed path takes at least as long as the probe has.
    bool is_direct_ahead(bool is_loaded, base::Instant now) const {
        const base::Duration routed = routed_.value_or(now - probed_at_.value_or(now));
        return direct_ && *direct_ <= (is_loaded ? 4 * routed + 5 * short_round_trip
                                                 : routed + routed / 4 + short_round_trip);
    }

    void begin_period() {
        direct_.reset();
        probed_at_.reset();
        routed_.reset();
    }

private:
    std::optional<base::Duration> direct_;
    std::optional<base::Duration> routed_;
    std::optional<base::Instant> probed_at_;
    std::uint64_t probe_ = 0;
};

}  // namespace jetway::router
