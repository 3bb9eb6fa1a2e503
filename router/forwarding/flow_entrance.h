// FlowEntrance: gives an envelope its flow's tag at the moment at which it leaves its first router, and
// lets OutflowTable keep the copy. Until then it has no number, and can still go to another machine.
#pragma once

#include "router/forwarding/parts.h"

namespace jetway::router {

class FlowEntrance {
public:
    explicit FlowEntrance(ForwardingParts& parts) : of_(parts) {}

    bool enters_flow(const Transit& transit, const Neighbour& next) const;
    // Returns false if the link has no room.
    bool send_in_flow(Outflow& flow, Transit& transit, Neighbour& next, envelope::Header header,
                      base::Instant now);

private:
    ForwardingParts& of_;
    base::Bytes tagged_;  // a small envelope with its tag
};

}  // namespace jetway::router
