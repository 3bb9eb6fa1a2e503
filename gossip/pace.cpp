#include "gossip/pace.h"

#include <algorithm>

namespace jetway::gossip {

namespace {

constexpr base::Duration overload_pause_max = std::chrono::milliseconds(1200);
constexpr base::Duration overload_pause_min = std::chrono::milliseconds(100);
constexpr base::Duration usual_timer_delay = std::chrono::milliseconds(2);
constexpr base::Duration changes_quiet_time = std::chrono::seconds(2);
constexpr int delay_rise_samples = 4;
constexpr int delay_fall_samples = 16;
constexpr int sample_to_mean_max = 24;
constexpr std::size_t machines_per_factor = 4;
constexpr std::size_t delay_factor_min = 4;
constexpr std::size_t delay_factor_max = 256;
constexpr base::Duration stall_pause_max = std::chrono::milliseconds(150);
constexpr int stalls_for_overload = 3;
constexpr base::Duration leaf_pause_per_link = std::chrono::microseconds(300);
constexpr base::Duration leaf_pause_max = std::chrono::milliseconds(300);

}  // namespace

// The mean falls slowly, because the timers come in time as soon as the pause works. So a sample
// is limited by the mean: one stall, such as a VM's snapshot, would delay new routes for seconds.
void Pace::on_timer(base::Duration delay) {
    const base::Duration sample_max =
        std::min(sample_to_mean_max * (delay_ + usual_timer_delay), overload_pause_max);
    const base::Duration sample = std::clamp(delay - usual_timer_delay, {}, sample_max);
    const base::Duration step =
        (sample - delay_) / (sample > delay_ ? delay_rise_samples : delay_fall_samples);
    // A large mesh multiplies the mean, so the first stalls are also limited by their effect.
    const base::Duration step_max = stall_pause_max / std::max(delay_factor_, 1);
    delay_ += delay_ < stalls_for_overload * step_max ? std::min(step, step_max) : step;
}

void Pace::on_changes_sent(std::size_t machines, base::Instant now) {
    delay_factor_ = static_cast<int>(
        std::clamp(machines / machines_per_factor, delay_factor_min, delay_factor_max));
    if (now >= quiet_at_) {
        busy_since_ = now;
        delay_ = {};  // an idle router has too few timers to forget an earlier stall
    }
    quiet_at_ = now + changes_quiet_time;
}

base::Duration Pace::pause(base::Instant now) const {
    return now >= quiet_at_
               ? base::Duration{}
               : std::min({delay_factor_ * delay_, (now - busy_since_) / 4, overload_pause_max});
}

base::Duration Pace::leaf_pause(std::size_t links) {
    return std::min(static_cast<std::int64_t>(links) * leaf_pause_per_link, leaf_pause_max);
}

bool Pace::is_overloaded(base::Instant now) const {
    return pause(now) >= overload_pause_min;
}

}  // namespace jetway::gossip
