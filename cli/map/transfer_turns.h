// TransferTurns: shares the caller's line among the files of a map, in one direction. It does no I/O.
//
// Each worker has its own TCP connection. If several of them fill one line, they overflow its queue,
// and some fall to a fraction of its rate. So all files share one window of bytes that are under way,
// and the oldest file gets it first. The next one begins with what that one leaves.
//
// With files in both directions, acknowledgements wait in the line's other queue and arrive in bursts.
// A strict window would answer each burst with another one, and the directions would idle in turn.
// So once the rate is steady, bytes are allowed at an even pace, which the window only adjusts.
//
// But the limit may be one worker's line, and not the caller's. So it sometimes divides the window
// among twice as many files, and keeps that if the rate grows.
#pragma once

#include <cstdint>
#include <vector>

#include "base/time.h"

namespace jetway::cli {

struct Transfer {
    std::uint64_t size = 0;
    std::uint64_t allowed = 0;  // its sender pauses there
    std::uint64_t arrived = 0;
    std::uint64_t counted = 0;  // by the owner
    std::uint64_t turn = 0;     // its place in the order; 0 while it waits for one
    base::Instant moved_at{};
    std::uint64_t total_before = 0;  // the bytes of all files that had arrived when it was admitted
};

class TransferTurns {
public:
    void on_arrived(std::uint64_t bytes) {
        arrived_ += bytes;
        total_ += bytes;
    }
    // Raises `allowed` of these unfinished transfers. Call it before each series of admit().
    void review(std::vector<Transfer*> transfers, base::Duration round_trip, base::Instant now);
    // Returns the transfer of a new file, which has no turn if it must wait.
    Transfer admit(std::uint64_t size, base::Instant now);
    // True if an admitted file is so much slower than the others that its worker's line is the cause.
    bool is_left_behind(const Transfer& transfer) const;

private:
    using Seconds = std::chrono::duration<double>;

    void make_room(std::uint64_t used, bool is_paced, Seconds elapsed);
    void measure(bool is_idle, base::Duration round_trip, base::Instant now);
    void end_period(double rate);
    void extend(Transfer& transfer, base::Instant now);
    std::uint64_t share_of(const Transfer& transfer) const;

    std::size_t width_ = 1;         // so many files divide the window
    std::size_t width_before_ = 0;  // during a trial
    std::uint64_t window_ = 0;
    Seconds window_time_{};
    std::uint64_t room_ = 0;  // so many bytes may be allowed now
    double credit_ = 0;       // bytes that the pace has earned
    base::Instant reviewed_at_{};
    std::uint64_t turns_ = 0;
    double rate_ = 0;       // the most bytes a second since the last trial began
    double peak_rate_ = 0;  // it outlasts a short stall
    bool is_steady_ = false;
    base::Instant period_began_ = base::never;
    std::uint64_t arrived_ = 0;  // in this period
    std::uint64_t total_ = 0;
    bool has_refused_ = false;
    int trial_interval_ = 2;  // in periods
    int periods_since_trial_ = 0;
};

}  // namespace jetway::cli
