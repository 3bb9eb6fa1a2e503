// Tells people what other rules would change.
#pragma once

#include <string>
#include <vector>

#include "faces/ingress/routing.h"

namespace jetway::ingress {

// One line for each change: "acme moves from tier1 to tier2". Of many keys with the same change, it
// names some.
std::vector<std::string> changes(const Routing& before, const Routing& after);

}  // namespace jetway::ingress
