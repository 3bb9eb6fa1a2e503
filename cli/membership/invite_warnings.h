// Checks a token that `jetway invite` has just made, and prints warnings. Blocking.
#pragma once

#include <string>

#include "config/deployment.h"
#include "protocols/enrollment/token.h"

namespace jetway::cli {

// A token can be made before the router starts, so these are warnings. `has_seeds` says that its
// addresses come from `seeds`, and not from --address.
void warn_if_unusable(const enrollment::Token& token, const config::MachineConfig& machine,
                      const std::string& file, bool has_seeds);

// Warns if the token allows more or less than its maker may expect.
void warn_of_rights(const enrollment::Token& token, const config::MachineConfig& machine,
                    const std::string& file);

}  // namespace jetway::cli
