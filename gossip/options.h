// The settings of gossip in deployment.yml: its section `gossip:`, and `limits.machines`.
#pragma once

#include <cstddef>

#include "base/time.h"

namespace jetway::gossip {

struct Options {
    base::Duration interval = std::chrono::seconds(5);            // between heartbeats
    base::Duration min_interval = std::chrono::milliseconds(20);  // between two bursts of changes
    // How long envelopes wait for a feasible route.
    base::Duration request_timeout = std::chrono::milliseconds(500);
    bool is_request_timeout_fixed = false;  // else it grows with the round trip of the links
    bool link_quality = true;               // slow and lossy links get a penalty
    std::size_t max_machines = 10'000;  // limits.machines
    bool is_interval_fixed = false;     // else a link may agree on a longer `interval`
};

}  // namespace jetway::gossip
