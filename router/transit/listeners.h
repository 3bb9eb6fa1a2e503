// Says which machines get a copy of an event: an envelope to `service@*` or `service@**`.
#pragma once

#include <chrono>
#include <string_view>
#include <vector>

#include "router/table/availability.h"
#include "router/transit/transit.h"

namespace jetway::router {

// Those with an instance that is up come first, the nearest first. An instance that doesn't answer
// PINGs, or that a restart has cut off, gets its copy later, or the sender gets an error.
// The names are valid until the table or `returning` changes.
// A request leaves out the machines that have only withdrawn versions.
std::vector<std::string_view> listening_machines(const Destination& to, const RouteTable& table,
                                                 const Availability& availability,
                                                 base::Instant now, bool is_request);

// The members with a listener that are not among those machines, because they have no route.
std::vector<std::string_view> absent_listeners(const Destination& to,
                                               std::vector<std::string_view> machines,
                                               const Availability& availability);
std::string why_missed(const std::vector<std::string_view>& absent,
                       const Availability& availability, base::Instant now);
// For `service@**`, a machine stands there once for each of its instances.
std::vector<std::string_view> once_for_each_answer(const Destination& to,
                                                   std::vector<std::string_view> machines,
                                                   const RouteTable& table);

// The other listeners wait for so long for one that makes no progress.
constexpr base::Duration listener_stall_timeout = std::chrono::seconds(3);
// A service's `outage_timeout` extends that time, but it ends before `limits.hold_timeout` does.
base::Duration stall_timeout_of(const ServiceEntry* service, base::Duration hold_timeout);

bool listens(const Offer& offer);
// True if the envelope is an event that also has a listener whose way doesn't lead over the link.
bool delays_other_listeners(Transit& transit, const RouteTable& table, LinkId link);

}  // namespace jetway::router
