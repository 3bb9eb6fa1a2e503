#include "router/streams/window_growth.h"

namespace jetway::streams {

void WindowGrowth::on_received(std::size_t bytes, base::Duration base_round_trip,
                               base::Instant now) {
    // A longer measurement most likely contains an outage.
    constexpr base::Duration interval_max = std::chrono::seconds(1);
    if (base_round_trip > base::Duration{}) {
        interval_ = std::min(base_round_trip, interval_max);
    }
    if (now - began_ >= interval_) {
        // It shrinks slowly, because TCP pauses after a loss, and when BBR measures the round trip.
        previous_ = std::max(current_, previous_ - previous_ / 16);
        current_ = 0;
        began_ = now;
    }
    current_ += bytes;
}

}  // namespace jetway::streams
