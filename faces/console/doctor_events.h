// The findings of `doctor` that only a router's recent events show.
#pragma once

#include <vector>

#include "faces/console/doctor_mesh.h"

namespace jetway::console {

void find_in_events(const RouterAnswers& router, const NormalTrouble& normal,
                    std::vector<Finding>& found);

}  // namespace jetway::console
