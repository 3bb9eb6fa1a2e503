// Finds the paths of a deployment that mean something else inside a systemd unit. With PrivateTmp=
// and ProtectHome=, the router has its own /tmp and /var/tmp, and can't see the home folders.
#pragma once

#include <string_view>
#include <vector>

#include "base/report.h"
#include "config/deployment.h"

namespace jetway::daemon {

// `mounts` is the text of /proc/self/mountinfo.
std::vector<base::Report> sandbox_warnings(const config::MachineConfig& machine,
                                           std::string_view mounts);

}  // namespace jetway::daemon
