// Handover: what a router that stops gracefully leaves for the next one on its machine, so that its
// clients and their jobs go on. It is of use for half a minute, so it is no durable state.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "router/connections/client_sessions.h"
#include "router/delivery/delivery.h"
#include "router/guards/confinement.h"
#include "router/guards/protected_calls.h"
#include "router/jobs/job_keeper.h"
#include "router/jobs/pool_jobs.h"
#include "router/topics/kept_counts.h"
#include "router/transit/transit.h"

namespace jetway::router {

struct Handover {
    std::string machine{};
    std::uint64_t incarnation = 0;
    base::Instant made_at{};         // by the clock of the jobs' times
    std::uint64_t made_unix_ms = 0;  // set by the daemon
    std::vector<ClientSession> clients{};
    std::vector<PoolJob> jobs{};
    std::vector<LeftEnvelope> envelopes{};
    std::vector<std::string> awaited_pools{};  // whose workers will probably come back
    std::vector<ProtectedCalls::Stored> protected_calls{};
    KeptJobs kept_jobs{};
    Confinement::Awaited awaited_answers{};
    StoredDelivery delivery{};
    std::vector<std::size_t> forgotten{};  // see RouteTable: calls wait for these services
    topics::Handover topics{};
};

std::string write_handover(const Handover& handover);
// Returns nothing if the bytes are damaged, or have an unknown format.
std::optional<Handover> read_handover(const std::string& bytes);

}  // namespace jetway::router
