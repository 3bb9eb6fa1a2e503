// SharedConfig: what the mesh configuration means for one router, and how it combines with the
// machine's own file (docs/mesh.md).
//
// It fails closed: while a router can't know the rules, one rule that allows no call takes their place.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/mesh_file.h"
#include "envelope/mesh_document.h"
#include "router/connections/process_figures.h"

namespace jetway::config {

class SharedConfig {
public:
    SharedConfig() = default;
    // `damage` says what is wrong with a stored copy; it is empty if nothing is.
    SharedConfig(const std::optional<envelope::MeshDocument>& document, const std::string& damage);

    const router::ProcessFigures::MeshConfig& state() const { return state_; }
    const MeshFile& file() const { return file_; }
    // Not empty if the release that has signed the file may have read it differently.
    const std::string& warning() const { return warning_; }

    // The configuration that the machine runs with.
    MachineConfig combine(MachineConfig own) const;
    // Its values for the keys that `mesh.yml` can have, except for policies.
    std::vector<router::ProcessFigures::Setting> sources(const MachineConfig& own) const;

private:
    void lock(const std::string& why);

    router::ProcessFigures::MeshConfig state_;
    MeshFile file_;
    std::string issuer_;
    std::string warning_;
};

}  // namespace jetway::config
