// A run of a joined mesh with direct links. Its sites are behind NATs of three kinds, and some
// machines relay nothing or make no direct links.
//
//   orderly   Steady flows and byte streams begin. Direct links come, are turned off, and get slow.
//             Every envelope must arrive once, unmarked and in order. Each flow must be direct if
//             the network allows it.
//   faults    Links and machines fail. Only marked envelopes may be repeated, and streams stay right.
//   again     The flows must be direct again. When they end, all direct links must close.
#pragma once

#include "sim/run.h"

namespace jetway::sim {

Outcome run_direct(std::uint64_t seed, const RunOptions& options);

}  // namespace jetway::sim
