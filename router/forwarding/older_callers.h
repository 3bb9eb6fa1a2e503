// OlderCallers: a first router of 0.6.0 leaves it to other routers to find another machine for its
// request, by the flags `reroutable` and `returnable`. This class goes with the support for that release.
#pragma once

#include "router/forwarding/parts.h"

namespace jetway::router {

class Binder;

class OlderCallers {
public:
    OlderCallers(ForwardingParts& parts, Binder& binder) : of_(parts), binder_(binder) {}

    // For an envelope whose machine can't be reached.
    void bind_again(Transit& transit, base::Instant now);
    // At its last router: returns true if no instance here takes it, and it goes elsewhere.
    bool find_instance(Transit& transit, const Destination& to, base::Instant now);

private:
    void give_back(const Transit& transit, base::Instant now);

    ForwardingParts& of_;
    Binder& binder_;
};

}  // namespace jetway::router
