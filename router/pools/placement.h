// Chooses the waiting job that gets a slot. That is the first one, unless it has been lost before:
//
// - A job goes to a machine where it was lost least often, and to a failing worker only if all are.
// - Jobs that were lost together run on separate machines or one after the other, so that a fatal
//   input takes no job along twice.
//
// A hairpin also passes over a confined worker that may not call its receiver, unless no worker may.
#pragma once

#include <optional>
#include <set>

#include "router/jobs/owned_jobs.h"
#include "router/pools/pool_workers.h"

namespace jetway::router {

// Returns its index in `queue`. The machines for which `is_closed` is true will give no slot.
std::optional<std::size_t> choose_job(const WaitingQueue& queue, const MachineEntry& machine,
                                      const PoolWorkers& workers, const OwnedJobs& owned,
                                      const Options& options,
                                      const std::function<bool(const std::string&)>& is_closed);

}  // namespace jetway::router
