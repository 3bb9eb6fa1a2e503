// The time at which tests begin, which is not 0.
#pragma once

#include "base/time.h"

namespace jetway::tests {

inline constexpr base::Instant start{std::chrono::hours(1)};

}  // namespace jetway::tests
