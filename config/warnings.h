// Warnings: what can't work in a deployment file, although every router starts with it. For
// example, a link leads to a port where its neighbour doesn't listen. They are no problems, because
// this file can't show everything: a forwarded port may lead to the right one, and machines that
// aren't listed may connect, too.
#pragma once

#include <vector>

#include "config/machine.h"

namespace jetway::config {

// The machines have no problems.
void add_link_warnings(const std::vector<MachineDraft>& machines, Problems& problems);

}  // namespace jetway::config
