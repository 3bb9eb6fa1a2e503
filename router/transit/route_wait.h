// RouteWait: the envelopes that wait for a route, or for a destination that will probably return.
// Availability says how long each one may wait.
#pragma once

#include "router/connections/counters.h"
#include "router/connections/options.h"
#include "router/links/neighbour.h"
#include "router/table/availability.h"
#include "router/transit/transit.h"

namespace jetway::router {

class RouteWait {
public:
    // All of these must outlive this object.
    RouteWait(const Options& options, const NeighbourTable& neighbours,
              const Availability& availability)
        : options_(options), neighbours_(neighbours), availability_(availability) {}

    enum class Added : std::uint8_t { waits, too_late, no_room };
    Added add(Transit& transit, base::Instant now);
    // For what the router before this one has left. It has no limit, since that one had.
    void restore(const LeftEnvelope& envelope, base::Instant now);
    // True if the envelope should be added instead of being refused for this reason.
    bool expects_destination(Transit& transit, Refusal refusal, base::Instant now) const;

    void move_to_front(std::size_t index) { queue_.move_to_front(index); }
    std::deque<WaitingQueue::Entry> take_all() { return queue_.take_all(); }
    std::deque<WaitingQueue::Entry> take_expired(base::Instant now) {
        return queue_.take_expired(now);
    }
    std::deque<WaitingQueue::Entry> take_if(const WaitingQueue::Filter& is_wanted) {
        return queue_.take_if(is_wanted);
    }
    const std::deque<WaitingQueue::Entry>& entries() const { return queue_.entries(); }
    base::Instant next_deadline() const { return queue_.next_expiry(); }
    std::size_t bytes() const { return queue_.bytes(); }
    std::size_t size() const { return queue_.size(); }

private:
    base::Duration route_timeout() const;

    const Options& options_;
    const NeighbourTable& neighbours_;

    const Availability& availability_;
    WaitingQueue queue_;
};

}  // namespace jetway::router
