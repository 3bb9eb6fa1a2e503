// The findings of `doctor` about a joined mesh as a whole: its members, and its one configuration.
#pragma once

#include <vector>

#include "faces/console/doctor.h"

namespace jetway::console {

// A member that is off is an error only if a service went with it.
void find_missing_members(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found);
// Machines without which others couldn't reach each other over their present links.
void find_single_relays(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found);
// Routers that don't obey the newest `mesh.yml`, and its rules that protect no service.
void find_mesh_config_faults(const std::vector<RouterAnswers>& routers,
                             std::vector<Finding>& found);

}  // namespace jetway::console
