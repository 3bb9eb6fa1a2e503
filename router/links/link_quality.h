// LinkQuality: the penalty of a link for its delay and its loss (docs/networks.md).
//
// As in RFC 9616, the penalty grows with the round trip, is bounded, and has hysteresis. Our own
// traffic causes queues and loss, too. If that counted, routes would flap: so a sample under load
// can lower the delay, but not raise it.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/tcp_statistics.h"
#include "base/time.h"

namespace jetway::router {

// For `doctor`: settings of the kernel that slow a connection down.
bool needs_bbr(const base::TcpStatistics& tcp);
bool needs_larger_send_buffer(const base::TcpStatistics& tcp);

class LinkQuality {
public:
    static constexpr base::Duration delay_step = std::chrono::milliseconds(25);  // counts as a hop
    static constexpr std::uint16_t lossy_penalty = 4;
    static constexpr std::uint16_t penalty_max = 8;

    // Call it before the samples of this moment. `bytes` counts all traffic of the link's
    // connections so far. `has_queue` is true if we have sent much that hasn't arrived.
    void on_traffic(std::uint64_t bytes, bool has_queue, base::Instant now);
    // `sample` is from a PING, so it includes the time that both routers waited for a CPU. The
    // kernel's round trip doesn't. Leave `path` out if TCP may end at a proxy.
    void on_round_trip(base::Duration sample, const base::TcpStatistics& path = {});
    // Two samples of one connection.
    void on_tcp(const base::TcpStatistics& before, const base::TcpStatistics& now);

    base::Duration delay() const { return delay_; }
    std::uint16_t delay_penalty() const { return delay_penalty_; }
    std::uint16_t loss_penalty() const { return is_lossy_ ? lossy_penalty : std::uint16_t{0}; }
    std::uint16_t penalty() const {
        return std::min(penalty_max, static_cast<std::uint16_t>(delay_penalty() + loss_penalty()));
    }

private:
    void set_delay(base::Duration delay);

    std::uint64_t bytes_ = 0;
    base::Instant counted_at_{};
    bool is_loaded_ = false;
    bool is_measured_ = false;
    base::Duration delay_{};
    base::Duration run_min_ = base::Duration::max();  // of the samples in a row above delay_
    int run_length_ = 0;
    std::uint16_t delay_penalty_ = 0;
    double excess_loss_ = 0;  // a leaky bucket of retransmissions
    bool is_lossy_ = false;
};

}  // namespace jetway::router
