#include "cli/map/transfer_turns.h"

#include <algorithm>
#include <utility>

namespace jetway::cli {

void TransferTurns::review(const Active& active, base::Duration round_trip, base::Instant now) {
    using Seconds = std::chrono::duration<double>;
    constexpr std::uint64_t lead_bytes_min = 128U << 10U;
    active_ = active;
    if (period_began_ == base::never || (arrived_ == 0 && active.count == 0)) {
        period_began_ = now;
    }
    const Seconds elapsed = now - period_began_;
    const Seconds lead_time = 5 * round_trip + std::chrono::milliseconds(100);
    const double rate = static_cast<double>(arrived_) / std::max(elapsed, lead_time / 2).count();
    lead_bytes_ = std::max(lead_bytes_min,
                           static_cast<std::uint64_t>(std::max(rate, rate_) * lead_time.count()));
    if (elapsed >= std::max(Seconds(1), 2 * lead_time)) {
        if (std::exchange(has_refused_, false)) {
            end_period(rate);
        }
        rate_ = std::max(rate_, rate);
        period_began_ = now;
        arrived_ = 0;
    }
}

void TransferTurns::end_period(double rate) {
    constexpr double gain_min = 1.2;
    constexpr int trial_interval_max = 32;
    const bool is_trial = width_before_ > 0;
    if (is_trial && rate < gain_min * rate_) {
        // It ends up narrower than before, in case that suffices by now.
        width_ = std::max<std::size_t>(1, std::exchange(width_before_, 0) * 7 / 8);
        trial_interval_ = std::min(2 * trial_interval_, trial_interval_max);
        periods_since_trial_ = 0;
    } else if (is_trial || gain_min * rate < rate_ || ++periods_since_trial_ >= trial_interval_) {
        width_before_ = std::exchange(width_, 2 * width_);
        rate_ = rate;
    }
}

bool TransferTurns::admit(std::uint64_t bytes) {
    constexpr std::uint64_t negligible_bytes = 4'096;
    if (bytes <= negligible_bytes) {
        return true;
    }
    if (active_.count >= width_ && active_.bytes_left >= lead_bytes_) {
        has_refused_ = true;
        return false;
    }
    ++active_.count;
    active_.bytes_left += bytes;
    return true;
}

}  // namespace jetway::cli
