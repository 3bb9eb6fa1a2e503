#include "cli/machine/machine_watch.h"

#include "cli/membership/machine_setup.h"
#include "config/yaml.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

// Returns true if the file has a new, valid version.
bool MachineWatch::reread_deployment() {
    const auto text = io::read_regular_file(source_.file, config::max_yaml_bytes);
    if (!text || std::exchange(text_, *text) == *text) {
        return false;
    }
    std::optional<config::Deployment> deployment = config::parse_deployment(text_).deployment;
    if (!deployment) {
        return false;
    }
    if (source_.map_loopback != 0) {
        *deployment = config::map_to_loopback(*deployment, nullptr, source_.map_loopback);
    }
    auto machine = deployment->machine(source_.machine.empty() ? own_machine_name(*deployment)
                                                               : source_.machine);
    if (!machine) {
        return false;
    }
    machine_ = std::move(machine);
    return true;
}

std::optional<config::MachineConfig> MachineWatch::poll() {
    const bool is_new = reread_deployment();
    if (!machine_) {
        return std::nullopt;
    }
    const std::string folder = io::folder_of(source_.file);
    daemon::MeshCopies copies = daemon::read_mesh_copies(*machine_, folder);
    if (!is_new && copies.documents == documents_) {
        return std::nullopt;
    }
    documents_ = std::move(copies.documents);
    return daemon::with_stored_mesh_file(*machine_, folder);
}

}  // namespace jetway::cli
