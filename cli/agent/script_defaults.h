// Finds the default that a command's shell scripts and makefiles give to PYTHONPATH.
//
// Such a default applies only while the variable is unset, but only that variable brings the agent's
// library to every Python. The search reads the files, and runs nothing, so it misses a script whose
// name is computed.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace jetway::cli {

// Empty if there is no default. Nothing if only the scripts themselves can tell its value.
std::optional<std::string> default_python_path(const std::vector<std::string>& command);

}  // namespace jetway::cli
