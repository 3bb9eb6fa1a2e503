// Finds out what a stop of this router would interrupt. A drain waits for it, or warns of it.
#pragma once

#include <string>
#include <vector>

#include "gossip/gossip.h"
#include "router/connections/connection.h"
#include "router/jobs/pool_jobs.h"
#include "router/links/neighbour.h"
#include "router/services/attachments.h"
#include "router/services/work_in_progress.h"
#include "router/stream_ends/stream_access.h"

namespace jetway::router {

services::WorkInProgress survey_work(const ConnectionTable& connections,
                                     const services::Attachments& attachments, const PoolJobs& jobs,
                                     const std::vector<const StreamUse*>& streams,
                                     base::Instant now);

// How many of the streams programs of this machine have opened to services.
std::size_t count_outgoing(const std::vector<const StreamUse*>& streams);

// The neighbours, in groups that reach each other without this router. The result is right once
// this router is drained, and the neighbours have found their other routes.
std::vector<std::vector<std::string>> group_neighbours(const gossip::Gossip& gossip,
                                                       const NeighbourTable& neighbours,
                                                       bool keeps_relaying = false);

}  // namespace jetway::router
