// BypassWindow: how many unacknowledged bytes of small envelopes may bypass a link's FairQueue.
//
//     window = delivery rate × (2 × round trip + 250 ms)
//
// Taking turns costs several times as much as the bypass, so a fast link should never need it. On a
// thin link, whatever bypasses the queue delays all other senders. A sample is the time in which
// the neighbour acknowledges all that was unacknowledged at its beginning.
#pragma once

#include <algorithm>
#include <utility>

#include "base/time.h"
#include "terminal/session.h"

namespace jetway::router {

class BypassWindow {
public:
    std::size_t bytes() const { return bytes_; }

    // Does nothing while a sample is being taken.
    void begin_sample(const terminal::LinkSession& session, base::Instant now) {
        if (sample_bytes_ == 0) {
            sample_bytes_ = session.kept_bytes();
            sample_end_ = session.sent();
            sample_began_ = now;
        }
    }

    void on_ack(const terminal::LinkSession& session, base::Duration round_trip,
                base::Instant now) {
        if (sample_bytes_ > 0 && session.acknowledged() >= sample_end_) {
            const std::chrono::duration<double> target = 2 * round_trip + queue_delay_max;
            const std::chrono::duration<double> taken = now - sample_began_;
            // A line may let a short burst pass at once, so a sample proves only so much.
            const auto fitting =
                static_cast<std::size_t>(static_cast<double>(std::exchange(sample_bytes_, 0)) *
                                         (target / std::max(taken, target / growth_max)));
            bytes_ = std::max(fitting, taken <= target ? bytes_ : bytes_min);
        }
        begin_sample(session, now);
    }

private:
    static constexpr std::size_t bytes_min = std::size_t{32} << 10U;
    static constexpr base::Duration queue_delay_max = std::chrono::milliseconds(250);
    static constexpr int growth_max = 8;

    std::size_t bytes_ = 2 * bytes_min;
    std::size_t sample_bytes_ = 0;
    std::uint64_t sample_end_ = 0;  // the number of its last frame
    base::Instant sample_began_{};
};

}  // namespace jetway::router
