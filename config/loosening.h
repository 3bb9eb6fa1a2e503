// Finds what a new `mesh.yml` allows that the one before it forbids. It compares the rules for all
// possible names, because machines and services can come later. If it can't prove that a change is
// harmless, it reports the change.
#pragma once

#include <string>
#include <vector>

#include "config/mesh_file.h"

namespace jetway::config {

// Returns one sentence for each finding.
std::vector<std::string> find_loosenings(const MeshFile& before, const MeshFile& after);

}  // namespace jetway::config
