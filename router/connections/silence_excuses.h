// SilenceExcuses: a router that has stalled can't have heard its peers, so it restarts their
// timeouts. It does so only a few times for one silence. Otherwise an overloaded router would never
// give a dead peer up.
#pragma once

#include "base/time.h"

namespace jetway::router {

class SilenceExcuses {
public:
    // Returns true if the timeout may start again. A peer that was heard gets all its excuses back.
    bool take(base::Instant last_heard, base::Instant now) {
        used_ = last_heard > taken_at_ ? 0 : used_;
        if (used_ >= count_max) {
            return false;
        }
        ++used_;
        taken_at_ = now;
        return true;
    }
    base::Instant taken_at() const { return taken_at_; }

private:
    static constexpr int count_max = 3;

    int used_ = 0;
    base::Instant taken_at_{};
};

}  // namespace jetway::router
