// Prints the routes that routers of a scenario know, as the lines of a table.
#pragma once

#include <string>
#include <vector>

#include "sim/world/world.h"
#include "tests/unit/scenarios/narrator.h"

namespace jetway::scenarios {

std::vector<std::string> route_lines(const sim::World& world, const Narrator& narrator,
                                     const std::vector<sim::HostId>& hosts);

}  // namespace jetway::scenarios
