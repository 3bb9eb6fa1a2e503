// Liveness: a stream breaks, or a request is refused, only if a fault explains it.
//
// The other checks accept every failure that is reported, so a router that refused everything would
// pass them.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "sim/plan.h"
#include "sim/service.h"
#include "sim/stream_load.h"

namespace jetway::sim {

// True if none of the plan's faults explains a failure: links resume after a reset, and in a
// wide-area plan also after a stall.
bool is_harmless(const Plan& plan);

// The streams and requests that begin from now on must succeed, as far as the plan's limits allow.
void expect_no_failures(const Plan& plan, StreamLoad& load, Ledger& ledger);

// Lets programs use a mesh that has settled: they send requests, open streams, reset some, and leave
// others quiet for minutes. Says what was wrong with the requests; empty if nothing was. Streams
// that broke show in StreamPrograms::wrong().
std::string wrong_without_faults(World& world, const Plan& plan, StreamLoad& load,
                                 const std::vector<std::unique_ptr<Service>>& services,
                                 Ledger& ledger);

}  // namespace jetway::sim
