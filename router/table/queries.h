// Queries: the lists of models and the health checks that a server with slots answers without a slot,
// unless its pool has `queries=queued` (docs/jobs.md). They take an ordinary byte stream.
// A broken server still answers them, so their success never speaks for a server.
#pragma once

#include "envelope/envelope.h"
#include "router/table/route_table.h"

namespace jetway::router {

// `request` is the beginning of an HTTP request, such as `GET /health`.
bool is_query(std::string_view request);
bool is_query(const envelope::EnvelopeView& message);

// Returns the machine of a server that takes queries, or null. It prefers one that isn't failing,
// because a failing one may lack the model. `destination` is `service` or `service@machine`.
const MachineEntry* machine_for_query(const RouteTable& table, std::string_view destination);

}  // namespace jetway::router
