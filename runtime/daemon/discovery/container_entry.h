// Reads what a container engine says about a container: its entry in the list (/containers/json),
// and its details (/containers/ID/json). Docker's entries have nearly everything. Those of Podman
// can lack the health, the network mode and the exposed ports.
#pragma once

#include <string>

#include "envelope/json.h"
#include "router/control/control_requests.h"

namespace jetway::daemon {

// The request to register a container, from its entry. Errors: `label` if its labels are wrong or
// one is missing, and `not-ready` if it is paused or its HEALTHCHECK hasn't passed.
base::Result<router::ControlRequest> registration_of(const envelope::Json& container);

// Where this machine reaches the container; empty if the entry doesn't say.
std::string container_host(const envelope::Json& container);

// The id of the container whose network this one shares; empty if there is none.
std::string network_owner(const envelope::Json& container);

// Complete an entry: from the container's own details, and from those of its network's owner.
void add_details(envelope::Json& container, const envelope::Json& details);
void add_network(envelope::Json& container, const envelope::Json& details);

}  // namespace jetway::daemon
