// The files in which a machine keeps the signed mesh configuration. Blocking.
//
//   STATE/MACHINE.mesh.json    the router's copy; without `state`, it is beside the certificate
//   CERTS/mesh.json            what `join` has brought, or `apply` has signed here
#pragma once

#include <map>
#include <string>
#include <vector>

#include "config/deployment.h"
#include "envelope/mesh_document.h"

namespace jetway::daemon {

inline constexpr const char* mesh_copy_of_folder = "mesh.json";

struct MeshCopies {
    std::string own_path;  // empty if the machine has no certificates
    std::vector<envelope::MeshDocument> documents;
    std::map<std::string, std::string> damaged;  // each path, and what is wrong with its file
};

// `folder` is that of the deployment file.
MeshCopies read_mesh_copies(const config::MachineConfig& machine, const std::string& folder);
base::Result<envelope::MeshDocument> read_mesh_copy(const std::string& path);
base::Result<void> write_mesh_copy(const std::string& path, const envelope::MeshDocument& document);

// For programs beside the router: the machine's configuration with the newest copy's settings.
config::MachineConfig with_stored_mesh_file(const config::MachineConfig& machine,
                                            const std::string& folder);

}  // namespace jetway::daemon
