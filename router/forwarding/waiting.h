// Waiting: decides whether an envelope without a destination waits or is refused, and where it waits:
// a message in its lane, and any other envelope in RouteWait. Forwarding takes them out again.
#pragma once

#include "router/connections/counters.h"
#include "router/transit/transit.h"

namespace jetway::router {

struct ForwardingParts;

class Waiting {
public:
    explicit Waiting(ForwardingParts& parts) : of_(parts) {}

    void wait_for_route(Transit& transit, base::Instant now);
    bool wait_for_return(Transit& transit, Refusal refusal, base::Instant now);
    bool somebody_waits(const Transit& transit, base::Instant now);
    // For a parsed envelope that has waited in vain.
    void give_up(Transit& transit, base::Instant now);

private:
    ForwardingParts& of_;
};

}  // namespace jetway::router
