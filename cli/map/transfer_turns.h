// TransferTurns: decides when the next file of a map may begin to cross the line, in one direction.
// It does no I/O.
//
// Files that share a line finish sooner one after another. But the limit may be one worker's line, and
// not the caller's. So it sometimes tries twice as many at once, and keeps that if the rate grows.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace jetway::cli {

class TransferTurns {
public:
    // The transfers that make progress.
    struct Active {
        std::size_t count = 0;
        std::uint64_t bytes_left = 0;
    };

    void on_arrived(std::uint64_t bytes) { arrived_ += bytes; }
    // Call it before each series of admit().
    void review(const Active& active, base::Duration round_trip, base::Instant now);
    // Returns true if a transfer of this size may begin, and counts it.
    bool admit(std::uint64_t bytes);

private:
    void end_period(double rate);

    Active active_;
    std::size_t width_ = 1;         // so many may be active in any case
    std::size_t width_before_ = 0;  // during a trial
    std::uint64_t lead_bytes_ = 0;  // with fewer bytes left, the line would run empty
    double rate_ = 0;               // bytes a second
    base::Instant period_began_ = base::never;
    std::uint64_t arrived_ = 0;
    bool has_refused_ = false;
    int trial_interval_ = 2;  // in periods
    int periods_since_trial_ = 0;
};

}  // namespace jetway::cli
