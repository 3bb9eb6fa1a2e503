// Finds the subcommand among the arguments, or says what to type in place of an unknown one.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "cli/cli11_fwd.h"

namespace jetway::cli {

// The arguments with the subcommand first. Its options may stand before it, as with git:
// `--socket b.sock status` becomes `status --socket b.sock`.
base::Result<std::vector<std::string>> with_subcommand_first(const CLI::App& app,
                                                             std::vector<std::string> arguments);

}  // namespace jetway::cli
