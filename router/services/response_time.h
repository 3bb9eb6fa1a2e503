// ResponseTime: how long an instance takes to answer, for the policy `fastest`. New times count more
// than old ones. While no answers come, the value falls, so that a slow instance is tried again.
#pragma once

#include <algorithm>
#include <cmath>

#include "base/time.h"

namespace jetway::services {

class ResponseTime {
public:
    void add(base::Duration took, base::Instant now) {
        const double present = at(now);
        const auto sample = static_cast<double>(std::max(took, base::Duration{}).count());
        constexpr double part = 0.2;
        value_ = present == 0 ? sample : present + part * (sample - present);
        at_ = now;
    }
    // In nanoseconds; 0 if nothing is known.
    double at(base::Instant now) const {
        const double age = std::chrono::duration<double>(now - at_).count();
        constexpr double half_life = 10;  // seconds
        return value_ == 0 ? 0 : value_ * std::exp2(-std::max(age, 0.0) / half_life);
    }

private:
    double value_ = 0;
    base::Instant at_{};
};

}  // namespace jetway::services
