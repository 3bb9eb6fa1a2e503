// The parts of `jetway names` that `init --names` and `join --names` use.
#pragma once

#include <string>

#include "base/result.h"

namespace jetway::cli {

// The line of a deployment file that suits this machine's resolver: `names: {listen: …}`.
std::string names_setting();

// Fails unless this user may change the resolver's files.
base::Result<void> check_may_apply_names();

// Does what `jetway names FILE --machine MACHINE --apply` does, and returns its exit code.
int apply_names(const std::string& file, const std::string& machine);

}  // namespace jetway::cli
