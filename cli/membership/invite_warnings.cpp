#include "cli/membership/invite_warnings.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>

#include "base/hex.h"
#include "base/words.h"
#include "cli/membership/join_client.h"
#include "cli/membership/machine_setup.h"
#include "cli/membership/token_warnings.h"
#include "cli/mesh_facts.h"
#include "cli/options.h"
#include "cli/output.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/io/files/file.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::cli {

namespace {

// A DNS name follows a machine that moves, but an IP address doesn't.
void warn_if_moved(const enrollment::Token& token, const daemon::CaFolder& folder,
                   const std::string& file, base::Duration timeout) {
    const std::vector<std::string> of_standby = folder.words_of(
        "addresses/" + folder.appointment().value_or(enrollment::Appointment()).standby);
    std::vector<std::string> silent;
    for (const base::Address& address : token.addresses) {
        if (std::ranges::count(of_standby, address.text()) > 0) {
            continue;
        }
        const auto answered = io::canonical_ip(address.host).empty()
                                  ? base::Result<void>()
                                  : probe_issuer(token, address, timeout);
        if (answered || answered.error().code == "overloaded") {
            return;
        }
        silent.push_back(address.text());
    }
    complain(
        "warning: this machine doesn't reach its own router at " + name_list(silent) +
        ". If it has moved, correct `seeds` in " + file +
        ", and invite again. Behind NAT, the token may still work, and --address skips this check");
}

}  // namespace

void warn_if_unusable(const enrollment::Token& token, const config::MachineConfig& machine,
                      const std::string& file, bool has_seeds) {
    const std::string folder = ca_folder_of(machine, file);
    struct stat found {};
    if (::stat(folder.c_str(), &found) == 0 && found.st_uid == 0 && has_packaged_unit(file)) {
        complain("warning: the router can't use the token until you run `chown -R jetway: " +
                 base::shell_word(folder) + "`");
    }
    const auto listener = std::ranges::find_if(machine.listen, &base::Address::is_encrypted);
    if (listener == machine.listen.end()) {
        return;  // behind a reverse proxy
    }
    base::Address address = *listener;
    if (base::is_wildcard_host(address.host)) {
        // A machine with IPv6 switched off can listen at ::, but doesn't have the address ::1.
        const bool is_ipv6_only =
            address.host == "::" && io::ipv6_support() == io::Ipv6Support::separate;
        address.host = is_ipv6_only ? "::1" : "127.0.0.1";
    }
    const auto began = std::chrono::steady_clock::now();
    if (const base::Result<void> answered = probe_issuer(token, address, std::chrono::seconds(5));
        !answered && answered.error().code != "overloaded") {
        complain("warning: the token works only while the router of " + token.issuer +
                 " runs with this file (" + answered.error().detail + "): start it with `" +
                 start_command(file) + "`");
    } else if (has_seeds && token.addresses.front().text() != address.text()) {
        const AsOwnerOf owner(folder);
        // A firewall or NAT often drops these probes. The first one shows how long an answer takes.
        const base::Duration timeout =
            std::chrono::milliseconds(300) + 3 * (std::chrono::steady_clock::now() - began);
        warn_if_moved(token, daemon::CaFolder(folder), file, timeout);
    }
}

void warn_of_rights(const enrollment::Token& token, const config::MachineConfig& machine,
                    const std::string& file) {
    std::optional<AsOwnerOf> owner(std::in_place, ca_folder_of(machine, file));
    const std::string id = enrollment::token_id(base::to_hex(token.secret));
    const auto invitation = daemon::CaFolder(ca_folder_of(machine, file)).invitation_of(id);
    if (!invitation) {
        return;
    }
    const config::MachineConfig combined =
        daemon::with_stored_mesh_file(machine, io::folder_of(file));
    for (const std::string& warning :
         token_warnings({{id, *invitation}}, combined.router.access.rules)) {
        complain("warning: " + warning);
    }
    const auto former = daemon::CaFolder(ca_folder_of(machine, file)).certificate(invitation->name);
    const envelope::Claims had = former ? envelope::read_claims(former->uris) : envelope::Claims();
    if ((had.limits && !invitation->limits) || (!had.roles.empty() && invitation->roles.empty())) {
        complain(
            "warning: the last certificate of " + invitation->name +
            " had roles or limits that this token lacks. To keep them, cancel it, and invite with" +
            invite_options_of(had));
    }
    owner.reset();
    if (const std::string warning = reach_warning(*invitation, combined); !warning.empty()) {
        complain(warning);
    }
}

}  // namespace jetway::cli
