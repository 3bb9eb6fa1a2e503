// What to try after a call has failed. Each function takes a router's answer to `services`, and
// returns nothing if it has no advice.
#pragma once

#include <string>
#include <string_view>

#include "envelope/json.h"

namespace jetway::console {

// "did you mean `gpu-server@c`?", if a name looks misspelt. `way` is the answer to `explain`: a name
// that the router has heard of is right, even if its machine is off.
std::string misspelling_hint(const envelope::Json& services, std::string_view destination,
                             const envelope::Json& way);

// For a timeout: names a better policy, if another instance may have been free.
std::string busy_instance_hint(const envelope::Json& services, std::string_view destination,
                               std::string_view policy);

}  // namespace jetway::console
