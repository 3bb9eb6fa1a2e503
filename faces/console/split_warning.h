// The warning about a split that names a version without an instance. Other instances get that
// version's callers, so a rollback to it does nothing.
#pragma once

#include <string_view>

#include "faces/console/command.h"
#include "router/services/policy.h"

namespace jetway::console {

// `lookup` is the answer to the request of that name.
void warn_of_missing_versions(Host& host, const services::Split& split,
                              const envelope::Json& lookup);

// For a `lookup` whose answer also has the split that is in force.
envelope::Json split_lookup_arguments(std::string_view service);
void warn_of_present_split(Host& host, const envelope::Json& lookup);

}  // namespace jetway::console
