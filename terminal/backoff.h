// Backoff: how long to wait before dialling again. The first redial is immediate. After that the
// wait doubles each time, from 100 ms up to 5 s, and is shortened by a random part of up to a half,
// so that two routers don't dial each other at the same time. It never gives up.
#pragma once

#include <algorithm>

#include "base/backoff.h"
#include "base/random.h"
#include "base/time.h"

namespace jetway::terminal {

class Backoff {
public:
    static constexpr base::Duration least = std::chrono::milliseconds(100);
    static constexpr base::Duration most = std::chrono::seconds(5);

    // How long to wait before the next attempt.
    base::Duration next(base::Random& random) {
        const base::Duration ceiling = ceiling_;
        ceiling_ = base::next_backoff(ceiling_, least, most);
        const auto half = static_cast<std::uint64_t>(ceiling.count() / 2);
        return base::Duration(ceiling.count() -
                              static_cast<base::Duration::rep>(random.below(half + 1)));
    }

    // Call it when an attempt succeeded. The next redial is immediate again.
    void reset() { ceiling_ = base::Duration::zero(); }

private:
    base::Duration ceiling_ = base::Duration::zero();
};

}  // namespace jetway::terminal
