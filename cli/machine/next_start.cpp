#include "cli/machine/next_start.h"

#include <unistd.h>

#include <filesystem>

#include "cli/membership/machine_setup.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/daemon/rights.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

std::string why_no_certificate(const config::MachineConfig& machine, const std::string& folder) {
    const io::TlsFiles files = daemon::certificate_files(machine, folder);
    for (const std::string& path : {files.key, files.certificate, files.ca}) {
        if (!io::is_missing(path) && ::access(path.c_str(), R_OK) != 0) {
            return {};
        }
    }
    const auto loaded = daemon::load_certificates(machine, folder);
    return loaded ? std::string() : loaded.error().detail;
}

}  // namespace

std::optional<config::MachineConfig> machine_here(const config::Deployment& deployment,
                                                  const std::string& file) {
    std::optional<config::MachineConfig> machine = deployment.machine(own_machine_name(deployment));
    const bool has_joined =
        machine && !machine->security.issuer.empty() &&
        !io::is_missing(daemon::certificate_files(*machine, io::folder_of(file)).ca);
    return !deployment.own_machine.empty() || has_joined ? machine : std::nullopt;
}

std::vector<config::Problem> why_no_start_here(const config::MachineConfig& machine,
                                               const std::string& file) {
    std::vector<config::Problem> warnings;
    const auto warn = [&](const std::string& why) {
        if (!why.empty()) {
            warnings.push_back(
                {machine.place.line, machine.place.column,
                 "a router wouldn't start here as " + base::in_quotes(machine.name) + ": " + why});
        }
    };
    if (config::needs_certificates(machine)) {
        warn(why_no_certificate(machine, io::folder_of(file)));
    }
    config::MachineConfig resolved = machine;
    bool can_read = true;
    daemon::for_each_token_file(resolved, [&](std::string& path, const std::string& /*token*/) {
        if (!path.empty()) {
            path = std::filesystem::path(file).parent_path() / path;
            can_read = can_read && (io::is_missing(path) || ::access(path.c_str(), R_OK) == 0);
        }
    });
    if (can_read) {
        const auto rights = daemon::look_up_rights(
            resolved, daemon::look_up_accounts(daemon::named_accounts(resolved)));
        warn(rights ? std::string() : rights.error().detail);
    }
    return warnings;
}

}  // namespace jetway::cli
