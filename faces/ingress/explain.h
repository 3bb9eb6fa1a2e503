// Says in sentences why a request goes where it goes. HAProxy makes the decision, so an explanation
// can't differ from what really happens.
#pragma once

#include <string>
#include <vector>

#include "faces/ingress/routing.h"

namespace jetway::ingress {

// HAProxy's answer to /debug/explain/PATH.
struct Decision {
    std::string path;
    std::string key;
    std::string user;
    std::string rule;  // `rule-PLACEMENT-NUMBER`, `canary-PLACEMENT`, or something else for none
    std::string to;    // the placement
    std::size_t route = 0;       // its number; 0 if none matches
    std::string service_rule{};  // its number; may be empty
};

std::vector<std::string> explain(const Routing& routing, const Decision& decision);

}  // namespace jetway::ingress
