// The backends of the ingress: one for each placement, and one for each rule of its service.
#pragma once

#include <string>
#include <vector>

#include "faces/ingress/haproxy.h"

namespace jetway::ingress {

// The service whose policy applies to a placement: its `policy_from`, or its only endpoint. May be empty.
std::string policy_service(const Placement& placement);
// The policy of that service, or nullptr.
const services::Policy* sole_policy(const Placement& placement, const Services& services);

void add_placement(ConfigWriter& writer, const std::string& name, const Placement& placement,
                   const Services& services, const ResolvedEndpoints& resolved);

// Lines of the map: the Host that each endpoint gets in its health checks.
std::vector<std::string> check_hosts(const Routing& routing);

}  // namespace jetway::ingress
