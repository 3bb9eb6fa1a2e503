// Budget: how many bytes may be under way to one machine. All streams to it share them.
//
//     budget = delivery rate × (3 × base round trip + 5 ms) + 8 KiB
//
// TCP does the congestion control of each link. The budget only has to keep TCP busy, and the queue
// in front of it short, because the keystrokes of other streams wait there. While nothing queues,
// it triples in each round trip, which stays ahead of TCP's slow start.
//
// The base round trip is the one without a queue of our own. Other traffic or another path can make
// it longer. So from time to time the budget is 0 until the queue has drained, much as in BBR.
//
// On a fast network, the 5 ms are many round trips. So the budget leaves them out while another
// stream is interactive: it has just sent a few bytes, and will probably send more.
//
// While bulk flows in both directions, the acknowledgements wait in the line's other queue. Then
// twice the budget may be under way, but only with BBR: CUBIC would move it all into the line's queue.
// Requests and keystrokes would wait in both queues, so beside them the budget shrinks instead.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>

#include "base/time.h"

namespace jetway::streams {

// The carrier knows this about the path to a machine.
struct PathTraits {
    bool has_bbr = false;             // on its first link
    std::size_t piece_bytes_max = 0;  // every router on it takes so many; 0 if that is unknown
    std::uint64_t envelopes = 0;      // how many its first link has carried, in both directions
};

class Budget {
public:
    static constexpr std::size_t first = std::size_t{32} << 10U;
    static constexpr std::size_t least = std::size_t{8} << 10U;
    static constexpr std::size_t most = std::size_t{16} << 20U;  // but see set_limits()
    static constexpr base::Duration tolerated = std::chrono::milliseconds(5);
    // Without this limit, the senders on a thin line would outbid each other until its queue takes minutes.
    static constexpr base::Duration queue_delay_max = std::chrono::seconds(1);

    std::size_t bytes() const { return bytes_; }
    bool allows_more(std::size_t under_way) const {
        return under_way == 0 || (under_way < limit() && to_drain_ == 0);
    }
    // How many bytes of a stream go into one message.
    std::size_t piece_bytes() const;
    // The latest one; 0 before the first.
    base::Duration round_trip() const { return round_trip_; }
    base::Duration base_round_trip() const { return base_round_trip_; }

    // The budget can exceed `most` if there is `spare_memory` for that.
    void set_limits(const PathTraits& path, std::size_t spare_memory);

    bool is_measured() const { return base_round_trip_ > base::Duration{}; }
    // Any answer shows that the base round trip is no longer than its delay.
    void on_answer(base::Duration delay);

    // A round lasts from a message to its acknowledgement. `under_way` is without that message.
    void begin_round(std::size_t under_way, base::Instant now);
    void end_round(std::size_t under_way, base::Instant now);
    void cancel_round() { round_.reset(); }

    // The other end has received so many bytes, when `under_way` were under way.
    void on_received(std::size_t bytes, std::size_t under_way, base::Instant now);
    // Bytes have come from the other end. Its acknowledgements queue behind them.
    void on_reverse_traffic(std::size_t bytes) {
        if (round_) {
            round_->reverse_bytes += bytes;
        }
    }
    // A stream has sent a few bytes, which queue behind the bulk of other streams.
    void on_interactive(base::Instant now);
    // A router on the path has dropped bytes.
    void on_loss(base::Instant now);

private:
    struct Round {
        base::Instant began;
        base::Duration previous;  // how long the round before took
        bool found_no_queue = false;
        bool was_limited = false;  // by the budget, and not by the programs
        std::size_t delivered = 0;
        std::size_t reverse_bytes = 0;
    };

    base::Duration target_delay() const {
        return base_round_trip_ + std::min(2 * base_round_trip_, queue_delay_max) + tolerated;
    }
    std::size_t limit() const;
    std::size_t needed_for(const Round& round, base::Instant now) const;

    std::size_t bytes_ = first;
    // Each recent round leaves its estimate here. We use the largest, so one stall can't lower it.
    std::array<std::size_t, 4> needed_{first};
    std::size_t bytes_max_ = most;
    std::size_t ceiling_ = most;  // after a loss
    PathTraits path_;
    bool is_two_way_ = false;       // bulk flows in both directions, with BBR
    std::uint8_t small_rounds_ = 0;  // a bit for each recent round that had envelopes or keystrokes
    base::Instant two_way_until_{};
    std::optional<Round> round_;  // it counts what is delivered until the next one begins
    base::Duration round_trip_{};
    base::Duration base_round_trip_{};
    base::Instant drain_at_{};
    std::optional<base::Instant> interactive_until_;
    std::size_t to_drain_ = 0;
    bool has_drained_ = false;
    base::Instant settled_at_{};  // after a loss, it takes two round trips to see the effect
};

}  // namespace jetway::streams
