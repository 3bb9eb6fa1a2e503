// The routes that gossip settles on, computed without routers. For meshes that are too large to simulate.
#pragma once

#include "cli/plan/rehearsal.h"

namespace jetway::cli {

// Among routes of the same cost, it takes the one with the fewest hops. Real routers keep the one
// that they have learned first.
Reach compute_reach(const sim::Topology& topology, const Failures& failures,
                    const PlanProgress& progress);

}  // namespace jetway::cli
