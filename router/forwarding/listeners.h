// Says which machines get a copy of an event: an envelope to `service@*` or `service@**`.
#pragma once

#include <string_view>
#include <vector>

#include "router/table/availability.h"

namespace jetway::router {

// Those with an instance that is up come first, the nearest first. An instance that doesn't answer
// PINGs, or that a restart has cut off, gets its copy later, or the sender gets an error.
// The names are valid until the table or `returning` changes.
std::vector<std::string_view> listening_machines(const Destination& to, const RouteTable& table,
                                                 const Availability& availability,
                                                 base::Instant now);

}  // namespace jetway::router
