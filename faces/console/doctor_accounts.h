// The findings of `doctor` about the calls of services: queues, failing handlers, and earlier losses.
#pragma once

#include <vector>

#include "faces/console/doctor.h"

namespace jetway::console {

void find_in_accounts(const RouterAnswers& router, std::vector<Finding>& found);

}  // namespace jetway::console
