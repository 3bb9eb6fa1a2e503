// The parts of `jetway names` that `init --names` and `join --names` use.
#pragma once

#include <string>

namespace jetway::cli {

// The line of a deployment file that suits this machine's resolver: `names: {listen: …}`.
std::string names_setting();

// Does what `jetway names FILE --machine MACHINE --apply` does, and returns its exit code.
int apply_names(const std::string& file, const std::string& machine);

}  // namespace jetway::cli
