#include "cli/ingress/ingress_options.h"

#include <filesystem>
#include <optional>

#include "cli/deployment_file.h"
#include "cli/membership/machine_setup.h"
#include "cli/output.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

bool read_ingress(IngressOptions& options, int& exit_code) {
    std::optional<config::Deployment> deployment = read_deployment(options.file, exit_code);
    if (!deployment) {
        return false;
    }
    if (options.map_loopback != 0) {
        deployment = config::map_to_loopback(std::move(*deployment), nullptr, options.map_loopback);
    }
    if (options.is_own_machine) {
        options.machine = own_machine_name(*deployment);
    }
    const std::optional<config::MachineConfig> machine = deployment->machine(options.machine);
    if (!machine || !machine->ingress.on()) {
        complain(options.file + ": " + options.machine +
                 (machine ? " has no `ingress`" : " is none of its machines"));
        exit_code = exit_invalid;
        return false;
    }
    options.deployment_file = options.file;
    const std::filesystem::path folder = std::filesystem::path(options.file).parent_path();
    const auto in_folder = [&folder](const std::string& path) {
        return path.empty() ? path : (folder / path).string();
    };
    const config::IngressConfig& ingress = machine->ingress;
    options.listen.clear();
    for (const config::Address& address : ingress.listen) {
        options.listen.push_back(config::web_text(address));
    }
    options.file = in_folder(ingress.routes);
    options.certificate = in_folder(ingress.certificate);
    options.plane = ingress.control_plane;
    options.tracing = daemon::with_stored_mesh_file(*machine, folder).router.tracing;
    config::MachineConfig own = *machine;
    own.default_state = daemon::default_state(options.deployment_file, own.name);
    if (const daemon::StateFolders state = daemon::state_folders(own, folder);
        !state.wanted().empty()) {
        options.kept_rules = state.path(machine->name + ".ingress");
        if (options.is_own_machine && io::is_missing(options.kept_rules)) {
            // Before 0.2.0, the unit took the host name.
            static_cast<void>(
                io::rename_file(state.path(io::host_name() + ".ingress"), options.kept_rules));
        }
    }
    // The packaged router's socket has the name of the host. Without a path, we search as all do.
    const std::string usual_socket = default_directory() + "/" + machine->name + ".sock";
    if (options.router.socket.empty() && machine->socket) {
        options.router.socket = machine->socket->path;
    } else if (options.router.socket.empty() &&
               (!io::is_missing(usual_socket) ||
                (!options.is_own_machine && !is_packaged(options.deployment_file)))) {
        options.router.socket = usual_socket;
    }
    const io::TlsFiles files = daemon::certificate_files(*machine, folder.string());
    options.router.ca = files.ca;
    options.router.cert = files.certificate;
    options.router.key = files.key;
    return true;
}

}  // namespace jetway::cli
