// WindowGrowth: what a stream's window gets on top of Options::window, as in TCP's receive buffer
// autotuning. It is the number of bytes that arrive in one base round trip.
//
// So many bytes are on the line itself. Therefore a long line is filled, and yet no more bytes wait
// in a relay's queue, or for a slow program, than on a short line.
//
// Left to others: the limit on memory, and leaving out bytes for a program that lags behind.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.h"

namespace jetway::streams {

class WindowGrowth {
public:
    // A round trip of 0, as after a change of the path, leaves the earlier one in force.
    void on_received(std::size_t bytes, base::Duration base_round_trip, base::Instant now);
    std::size_t bytes() const { return std::max(previous_, current_); }

private:
    base::Duration interval_{};
    base::Instant began_{};
    std::size_t previous_ = 0;
    std::size_t current_ = 0;
};

}  // namespace jetway::streams
