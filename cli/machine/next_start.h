// What `jetway check` can say about the machine where it runs: whether its router would start.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/deployment.h"

namespace jetway::cli {

// The machine that `jetway run` would be here. Returns nothing if the file may be for other machines
// only: it names none by `machine`, and it isn't beside the certificates of a joined machine.
std::optional<config::MachineConfig> machine_here(const config::Deployment& deployment,
                                                  const std::string& file);

// Looks at the machine's certificates, token files, users and groups. What this user can't read is
// left out.
std::vector<config::Problem> why_no_start_here(const config::MachineConfig& machine,
                                               const std::string& file);

}  // namespace jetway::cli
