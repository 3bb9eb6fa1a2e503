// Preview: what a new `mesh.yml` would change in a running mesh, and what in it may be a mistake.
#pragma once

#include <string>
#include <vector>

#include "cli/mesh_facts.h"
#include "config/mesh_file.h"

namespace jetway::cli {

struct Preview {
    std::vector<std::string> difference;  // "- seeds: …" and "+ seeds: …"
    std::vector<std::string> access;      // whose access changes
    std::vector<std::string> loosenings;  // these need consent
    std::vector<std::string> warnings;
    // The services whose policy in the file is new, and so replaces one that a command has set.
    std::vector<std::string> replaced_commands;
};

Preview preview_changes(const config::MeshFile& before, const config::MeshFile& after,
                        const MeshFacts& mesh, const std::string& issuer, const OwnRules& own = {});

}  // namespace jetway::cli
