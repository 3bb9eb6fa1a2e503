// These functions limit the routes, catalog, records and streams that a router takes from a confined
// neighbour (docs/security.md). Confinement decides about its envelopes.
#pragma once

#include <cstdint>
#include <string>

#include "envelope/announce.h"
#include "envelope/claims.h"
#include "envelope/records.h"
#include "router/connections/connection.h"

namespace jetway::router {

// A test switches each of these off in turn, and expects the simulator to notice.
enum class ConfinementCheck : std::uint8_t {
    routes,
    services,
    policies,
    addresses,
    records,
    relayed_envelope,
    direct_notice,
    source_machine,
    reply_to,
    call,
    answer,
    router_request,
    notice,
    stream_sender,
    relayed_stream,
    count
};

bool is_enforced(ConfinementCheck check);

bool is_confined(const envelope::Claims& neighbour);
bool confined_may_send(envelope::Kind kind);
// Returns the reason if it has removed a service or a policy.
std::string confine_catalog(envelope::Catalog& catalog, const envelope::Limits& limits,
                            bool is_proved);
// Leaves only the records that the CA has signed.
void confine_records(envelope::Records& records);
// For every frame of a confined member but ENVELOPE.
Refused why_not_confined_frame(const Connection& from, const envelope::Frame& frame);

}  // namespace jetway::router
