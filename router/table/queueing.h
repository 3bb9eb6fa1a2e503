// Whether the connections to a service wait in its pool (docs/jobs.md).
#pragma once

#include "envelope/envelope.h"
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
// Either may be null. If the servers have different schemes, the majority decides.
Queueing queueing_of(const ServiceEntry* service, const services::Policy* policy);

// The kinds of workers in a pool with servers. A mix is a mistake that must not harm the pool, so its
// connections then get a queue of their own, which only servers serve.
struct WorkerKinds {
    bool has_programs = false;
    std::size_t http_servers = 0;
    std::size_t other_servers = 0;

    static WorkerKinds of(const ServiceEntry& service);
    bool is_mixed() const {
        return has_programs ? http_servers + other_servers > 0
                            : http_servers > 0 && other_servers > 0;
    }
    // True if this worker of a mixed pool takes only connections, so that other jobs must avoid it.
    bool is_for_connections(const ServiceEntry& service, const Offer& worker) const;
};

// Lets a connection to a mixed pool demand the capability of servers.
Destination with_worker_kind(Destination to, const envelope::EnvelopeView& job);

}  // namespace jetway::router
