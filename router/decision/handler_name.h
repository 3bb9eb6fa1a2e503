// Client libraries choose a handler by the `destination` of an envelope. If a rule or a capability
// has chosen the service, that isn't the service's name. Then the router writes the name there, but
// only where the client could choose wrongly: handlers otherwise see what the sender wrote.
#pragma once

#include <optional>

#include "router/services/attachments.h"
#include "router/transit/transit.h"

namespace jetway::router {

// The body to deliver to this client for `service`, or nothing if the envelope can stay as it is.
std::optional<base::Bytes> addressed_to_handler(const Transit& transit,
                                                const services::Attachments& attachments,
                                                TerminalId client, std::string_view service);

}  // namespace jetway::router
