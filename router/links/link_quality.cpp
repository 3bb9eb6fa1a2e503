#include "router/links/link_quality.h"

namespace jetway::router {

namespace {

constexpr double light_bytes_per_second = 16'000;
constexpr base::Duration traffic_interval_min = std::chrono::milliseconds(250);
constexpr int samples_to_raise = 4;
constexpr double tolerated_loss = 0.03;
constexpr double lossy_excess = 4;                // retransmissions
constexpr double excess_step = lossy_excess / 2;  // so that one burst decides nothing
constexpr base::Duration empty_queue_delay = std::chrono::milliseconds(3);
constexpr base::Duration delayed_ack_max = std::chrono::milliseconds(50);  // Linux waits 40 ms
// On a shorter path, TCP recovers from a loss quickly, and needs no large buffer.
constexpr base::Duration long_round_trip_min = std::chrono::milliseconds(5);

}  // namespace

bool needs_bbr(const base::TcpStatistics& tcp) {
    return tcp.bbr == base::TcpStatistics::Bbr::refused &&
           tcp.round_trip_min >= long_round_trip_min &&
           tcp.retransmitted >= std::max(10U, tcp.segments / 1'000);
}

bool needs_larger_send_buffer(const base::TcpStatistics& tcp) {
    return tcp.round_trip_min >= long_round_trip_min &&
           tcp.buffer_limited_time >=
               std::max<base::Duration>(std::chrono::seconds(1), tcp.busy_time / 10);
}

void LinkQuality::on_traffic(std::uint64_t bytes, bool has_queue, base::Instant now) {
    const std::chrono::duration<double> elapsed = now - counted_at_;
    if (elapsed >= traffic_interval_min) {
        // The count falls when a connection is replaced.
        is_loaded_ = bytes < bytes_ ||
                     static_cast<double>(bytes - bytes_) > light_bytes_per_second * elapsed.count();
        bytes_ = bytes;
        counted_at_ = now;
    }
    is_loaded_ = is_loaded_ || has_queue;
}

void LinkQuality::on_round_trip(base::Duration sample, const base::TcpStatistics& path) {
    if (path.round_trip > base::Duration{}) {
        // The minimum takes minutes to rise, and the mean includes ACKs that a busy peer delays.
        sample = std::min(sample, std::max(path.round_trip_min, path.round_trip - delayed_ack_max));
    }
    if (sample <= delay_) {
        set_delay(sample);
    } else if (!is_loaded_ || !is_measured_) {  // the first PING leaves before any traffic
        run_min_ = std::min(run_min_, sample);
        if (++run_length_ == samples_to_raise) {
            set_delay(run_min_);
        }
    }
}

void LinkQuality::set_delay(base::Duration delay) {
    is_measured_ = true;
    delay_ = delay;
    run_min_ = base::Duration::max();
    run_length_ = 0;
    const auto steps = [](base::Duration time) {
        return static_cast<std::uint16_t>(std::min<std::int64_t>(time / delay_step, penalty_max));
    };
    delay_penalty_ = std::clamp(delay_penalty_, steps(delay), steps(delay + delay / 4));
}

void LinkQuality::on_tcp(const base::TcpStatistics& before, const base::TcpStatistics& now) {
    if (is_loaded_ && now.round_trip > now.round_trip_min + empty_queue_delay) {
        return;  // congestion
    }
    const std::uint32_t segments = now.segments - before.segments;
    const std::uint32_t retransmitted = now.retransmitted - before.retransmitted;
    const double step =
        std::clamp(retransmitted - tolerated_loss * segments, -excess_step, excess_step);
    excess_loss_ = std::clamp(excess_loss_ + step, 0.0, lossy_excess);
    is_lossy_ = excess_loss_ >= lossy_excess || (is_lossy_ && excess_loss_ > 0);
}

}  // namespace jetway::router
