// The deployment that `plan` and `prove` study: that of a file, or one made from the running mesh.
#pragma once

#include <optional>
#include <string>

#include "cli/options.h"
#include "config/deployment.h"

namespace jetway::cli {

// In place of a file, this word stands for the running mesh.
inline constexpr std::string_view live_mesh = "live";

// For `live`, and for a file that lists no machine, it asks the routers. The deployment then has the
// reachable machines, the links that are up, and the access rules of `mesh.yml`. On failure it prints
// why, and sets `exit_code`.
std::optional<config::Deployment> read_studied_mesh(const std::string& verb,
                                                    const std::string& file,
                                                    const RouterOptions& router, int& exit_code);

}  // namespace jetway::cli
