// Exponential backoff.
#pragma once

#include <algorithm>

#include "base/time.h"

namespace jetway::base {

// The delay that follows `previous`, which is zero after a success.
constexpr Duration next_backoff(Duration previous, Duration delay_min, Duration delay_max) {
    return std::min(std::max(2 * previous, delay_min), delay_max);
}

}  // namespace jetway::base
