// A run with long jobs and orderly operations: routers restart, workers get SIGTERM, and machines are
// drained. No job may fail, be lost, run twice unmarked, or have two outcomes.
#pragma once

#include "sim/run.h"

namespace jetway::sim {

Outcome run_jobs(std::uint64_t seed, const RunOptions& options);

}  // namespace jetway::sim
