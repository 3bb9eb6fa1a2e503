// A run of a mesh with `seeds`, whose routers choose their links themselves. Some machines are
// behind NAT. The network fails in rounds, for up to a minute and a half.
//
// After each round the mesh must be whole within 5 s. From then on it must deliver every request,
// and come to rest with few links. Without its seeds, a mesh with NAT has 10 s. Half of the runs
// also have sim/applies.h.
#pragma once

#include "sim/run.h"

namespace jetway::sim {

Outcome run_seeded(std::uint64_t seed, const RunOptions& options);

// The seeds are public. All sites use the same private addresses.
Topology draw_seeded_network(base::Random& random, const RunOptions& options);

}  // namespace jetway::sim
