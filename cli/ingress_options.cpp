#include "cli/ingress_options.h"

#include <filesystem>
#include <optional>

#include "cli/deployment_file.h"
#include "cli/output.h"
#include "runtime/daemon/certificates.h"

namespace jetway::cli {

bool read_ingress(IngressOptions& options, int& exit_code) {
    std::optional<config::Deployment> deployment = read_deployment(options.file, exit_code);
    if (!deployment) {
        return false;
    }
    if (options.map_loopback != 0) {
        deployment = config::map_to_loopback(std::move(*deployment), nullptr, options.map_loopback);
    }
    const std::optional<config::MachineConfig> machine = deployment->machine(options.machine);
    if (!machine || !machine->ingress.on()) {
        complain(options.file + ": " + options.machine +
                 (machine ? " has no `ingress`" : " is none of its machines"));
        exit_code = exit_invalid;
        return false;
    }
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
    options.tracing = machine->router.tracing;
    if (!machine->state.empty()) {
        options.kept_rules = in_folder(machine->state) + "/" + machine->name + ".ingress";
    }
    if (options.router.socket.empty()) {
        options.router.socket = machine->socket
                                    ? machine->socket->path
                                    : default_directory() + "/" + machine->name + ".sock";
    }
    const io::TlsFiles files = daemon::certificate_files(*machine, folder.string());
    options.router.ca = files.ca;
    options.router.cert = files.certificate;
    options.router.key = files.key;
    return true;
}

}  // namespace jetway::cli
