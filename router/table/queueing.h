// Whether the connections to a service wait in its pool (docs/servers.md).
#pragma once

#include "router/table/route_table.h"

namespace jetway::router {

enum class Queueing : std::uint8_t {
    none,
    undecided,  // the pool waits for its first worker, which may be a server
    requests,   // each HTTP request is a job
    connections,
};

// It marks the streamed call of a connection, whose stream has no inner frames.
inline constexpr std::string_view connection_header = "jetway:connection";

// True for a server with slots, and for its worker.
bool is_pooled(const Offer& offer);
// Either may be null.
Queueing queueing_of(const ServiceEntry* service, const services::Policy* policy);

}  // namespace jetway::router
