#include "runtime/daemon/sandbox.h"

#include <map>
#include <sstream>
#include <string>

namespace jetway::daemon {

namespace {

// For each mount point, the setting that undoes it. It is empty for an ordinary mount.
std::map<std::string, std::string> mount_remedies(std::string_view mounts) {
    std::map<std::string, std::string> remedies;
    std::istringstream lines{std::string(mounts)};
    for (std::string line; std::getline(lines, line);) {
        std::istringstream fields(line);
        std::string skipped;
        std::string source;
        std::string target;
        fields >> skipped >> skipped >> skipped >> source >> target;
        const bool is_private = source.find("/systemd-private-") != std::string::npos;
        const bool is_hidden = source.find("/inaccessible/dir") != std::string::npos;
        remedies[target + "/"] = is_private  ? "PrivateTmp=no"
                                 : is_hidden ? "ProtectHome=read-only"
                                             : "";
    }
    return remedies;
}

// The paths that other programs use too, or that must outlive the process.
std::vector<std::string> shared_paths(const config::MachineConfig& machine) {
    std::vector<std::string> paths{machine.state, machine.containers};
    const auto add = [&paths](const base::Address& address) {
        paths.push_back(address.is_unix_socket() ? address.path : "");
    };
    for (const auto* terminals : {&machine.locals, &machine.debugs}) {
        for (const config::LocalTerminalConfig& terminal : *terminals) {
            add(terminal.address);
        }
    }
    for (const auto* listeners : {&machine.admin.listen, &machine.ninep}) {
        for (const config::Listener& listener : *listeners) {
            add(listener.address);
        }
    }
    for (const config::Forward& forward : machine.forwards) {
        add(forward.listen);
    }
    for (const base::Address& address : machine.names.proxy) {
        add(address);
    }
    for (const services::ConfiguredService& service : machine.router.services) {
        for (const envelope::InstanceAddress& address : service.addresses) {
            paths.push_back(address.socket);
        }
    }
    return paths;
}

}  // namespace

std::vector<base::Report> sandbox_warnings(const config::MachineConfig& machine,
                                           std::string_view mounts) {
    const std::map<std::string, std::string> remedies = mount_remedies(mounts);
    std::vector<base::Report> warnings;
    for (const std::string& path : shared_paths(machine)) {
        const std::string as_folder = path + "/";
        std::string remedy;
        for (const auto& [folder, setting] : remedies) {  // the innermost mount comes last
            remedy = as_folder.starts_with(folder) ? setting : remedy;
        }
        if (!remedy.empty()) {
            warnings.push_back(
                {base::Report::Level::warning,
                 "the unit hides a path",
                 {{"path", path},
                  {"why", "systemd keeps the router from the system's folder of that name"},
                  {"do", "use /run/jetway or /var/lib/jetway, or give the unit `" + remedy +
                             "` and `ReadWritePaths=FOLDER` with `systemctl edit`"}}});
        }
    }
    return warnings;
}

}  // namespace jetway::daemon
