// ProbeTimer: says when the first router of a flow asks for a receipt. That is when the oldest message
// stays unsettled, or no message arrives, for a second. The pause then doubles, up to 16 s.
#pragma once

#include <algorithm>
#include <utility>

#include "base/time.h"
#include "envelope/flow.h"

namespace jetway::router {

class ProbeTimer {
public:
    static constexpr base::Duration first_delay = std::chrono::seconds(1);
    // With `history`, the probe only lets the last router forget the fates that have come.
    enum class Reason : std::uint8_t { none, history, stall };

    void on_first_message(base::Instant now) {
        oldest_since_ = received_since_ = now;
        probes_ = 0;
    }
    void on_receipt(std::size_t fates) { fates_heard_ += fates > 1 ? fates : 0; }
    void on_resent(base::Instant now) {
        probed_at_ = now;
        probes_ = 0;
    }
    void hurry(base::Instant now) {
        probed_at_ = oldest_since_ = now - first_delay;
        probes_ = 0;
    }

    // Unless it returns `none`, the caller must send a probe.
    Reason take_due(envelope::FlowNumber oldest, envelope::FlowNumber received, bool awaits_arrival,
                    base::Instant now) {
        const bool has_oldest_moved = std::exchange(oldest_, oldest) != oldest;
        const bool has_arrival = std::exchange(received_, received) != received;
        oldest_since_ = has_oldest_moved ? now : oldest_since_;
        received_since_ = has_arrival || !awaits_arrival ? now : received_since_;
        const base::Instant stalled_since = std::min(oldest_since_, received_since_);
        if (now - stalled_since < first_delay) {
            probes_ = 0;
        }
        const base::Duration delay = first_delay * (1U << std::min(probes_, doublings_max));
        const bool is_stalled = now >= std::max(stalled_since, probed_at_) + delay;
        if (!is_stalled && fates_heard_ < unconfirmed_fates_max) {
            return Reason::none;
        }
        probes_ += is_stalled ? 1 : 0;
        probed_at_ = now;
        fates_heard_ = 0;
        return is_stalled ? Reason::stall : Reason::history;
    }

private:
    static constexpr unsigned doublings_max = 4;
    static constexpr std::size_t unconfirmed_fates_max = 256;

    envelope::FlowNumber oldest_ = 0;
    envelope::FlowNumber received_ = 0;
    base::Instant oldest_since_{};
    base::Instant received_since_{};
    base::Instant probed_at_{};
    unsigned probes_ = 0;          // since the last progress
    std::size_t fates_heard_ = 0;  // since the last probe
};

}  // namespace jetway::router
