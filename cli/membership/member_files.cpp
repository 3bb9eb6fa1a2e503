#include "cli/membership/member_files.h"

#include <algorithm>
#include <filesystem>

#include "base/plain_text.h"
#include "cli/membership/machine_setup.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

std::optional<config::MachineConfig> former_member(const std::string& file,
                                                   const enrollment::Token& token) {
    const base::Result<std::string> text = io::read_regular_file(file, join_file_bytes_max);
    const config::Checked checked = text ? config::parse_deployment(*text) : config::Checked();
    if (!checked.deployment) {
        return std::nullopt;
    }
    const config::MachineConfig machine = certified_machine_of(*checked.deployment, file);
    const base::Result<std::string> ca = daemon::CaFolder(ca_folder_of(machine, file)).ca_text();
    // After a promotion, tokens name another issuer.
    const bool has_same_ca = ca && token.is_for_ca(*ca) && !machine.security.issuer.empty();
    if ((machine.security.issuer != token.issuer && !has_same_ca) || machine.name == token.issuer) {
        return std::nullopt;
    }
    const bool is_same_mesh = !ca || token.is_for_ca(*ca);
    const bool has_same_seed = std::ranges::any_of(machine.seeds, [&](const base::Address& seed) {
        return std::ranges::count(token.addresses, seed.text(), &base::Address::text) > 0;
    });
    return is_same_mesh || has_same_seed ? std::optional(machine) : std::nullopt;
}

transport::ProxySettings proxy_of(const config::MachineConfig& machine) {
    transport::ProxySettings proxy{.url = machine.proxy};
    for (const std::string& pattern : machine.no_proxy) {
        proxy.bypass += pattern + ",";
    }
    return proxy;
}

std::optional<MemberIdentity> identity_of(const config::MachineConfig& machine,
                                          const std::string& file) {
    const io::TlsFiles files = daemon::certificate_files(machine, io::folder_of(file));
    const AsOwnerOf owner(io::folder_of(files.ca));
    const auto pem = io::read_regular_file(files.certificate, join_file_bytes_max);
    const auto key = io::read_regular_file(files.key, join_file_bytes_max);
    const auto ca = io::read_regular_file(files.ca, join_file_bytes_max);
    if (!pem || !key || !ca) {
        return std::nullopt;
    }
    const auto tls = daemon::load_certificates(machine, io::folder_of(file));
    if (!tls || !*tls) {
        return std::nullopt;
    }
    const io::Certificate& own = *(*tls)->own();
    return MemberIdentity{files,
                          {base::plain_text(*pem), base::plain_text(*key)},
                          own,
                          envelope::read_claims(own.uris),
                          *ca};
}

base::Result<void> rewrite_kept_file(const std::string& file, const std::string& text) {
    std::error_code ignored;
    const auto mode = std::filesystem::status(file, ignored).permissions();
    return io::write_file(file, text, static_cast<unsigned>(mode) & 0666U);
}

}  // namespace jetway::cli
