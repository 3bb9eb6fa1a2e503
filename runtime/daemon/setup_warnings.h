// Finds mistakes in the setup of a running router, which `status` and `doctor` show as warnings.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/deployment.h"
#include "router/router.h"
#include "runtime/io/tls/certificate.h"

namespace jetway::daemon {

// A router doesn't list the instances that a rule or its token excludes, so nothing else shows them.
std::vector<std::string> excluded_instances(const router::Router& router);

// A seed with this machine's host, if no such seed has an open port. A NAT or a proxy may forward
// another port, also at this machine, so it counts only if a reload has closed the port.
std::optional<base::Address> seed_at_closed_port(const config::MachineConfig& machine,
                                                 const io::Certificate& own,
                                                 const std::vector<base::Address>& first_listeners);

}  // namespace jetway::daemon
