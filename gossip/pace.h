// Pace: how long a router that is short of CPU waits between two bursts of announcements.
//
// Each announcement wakes the neighbours, and most cause further ones. On an overloaded host, that
// work feeds itself. A longer pause merges the changes of a route into one.
//
// The pause grows only if the router's timers come late and it has announced changes without a break.
// So the first news of a failure leaves at once, also on a machine at full load.
#pragma once

#include <cstddef>

#include "base/time.h"

namespace jetway::gossip {

class Pace {
public:
    // A timer has come so long after it was due.
    void on_timer(base::Duration delay);
    // A change reaches all routers, so the pause also grows with the number of `machines`.
    void on_changes_sent(std::size_t machines, base::Instant now);

    base::Duration pause(base::Instant now) const;
    bool is_overloaded(base::Instant now) const;
    // The least pause for a neighbour that relays nothing, at a router with so many links. That
    // neighbour passes no news on, so its pause delays nobody else.
    static base::Duration leaf_pause(std::size_t links);

private:
    base::Duration delay_{};  // a moving mean
    int delay_factor_ = 0;
    base::Instant busy_since_{};
    base::Instant quiet_at_ = base::Instant::min();
};

}  // namespace jetway::gossip
