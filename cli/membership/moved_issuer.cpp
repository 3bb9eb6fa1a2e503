#include "cli/membership/moved_issuer.h"

#include <algorithm>

#include "cli/membership/join_client.h"
#include "cli/membership/join_machine.h"
#include "cli/membership/member_files.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

base::Result<std::string> follow_moved_issuer(const std::string& file,
                                              const enrollment::Token& token) {
    const std::optional<config::MachineConfig> member = former_member(file, token);
    const auto identity = member ? identity_of(*member, file) : std::nullopt;
    if (!identity) {
        return std::string();
    }
    enrollment::Token known = token;
    known.addresses.clear();
    known =
        with_addresses(known, daemon::with_stored_mesh_file(*member, io::folder_of(file)).seeds);
    std::string added;
    for (const base::Address& address : token.addresses) {
        if (std::ranges::count(known.addresses, address.text(), &base::Address::text) == 0) {
            added += (added.empty() ? "\"" : ", \"") + address.text() + "\"";
        }
    }
    if (added.empty() || known.addresses.empty() ||
        ask_to_join(known, {.request = "check", .certificate = identity->pem.certificate},
                    proxy_of(*member))) {
        return std::string();
    }
    constexpr std::string_view list_start = "\nseeds: [";
    base::Result<std::string> text = io::read_regular_file(file, join_file_bytes_max);
    const std::size_t at = text ? text->find(list_start) : std::string::npos;
    if (at == std::string::npos ||
        !config::parse_deployment(text->insert(at + list_start.size(), added + ", ")).deployment ||
        !rewrite_kept_file(file, *text)) {
        return base::Error{"config", "the issuer answers at no seed of this machine: add " + added +
                                         " to `seeds` in " + file + ", and reload the router"};
    }
    return added;
}

}  // namespace jetway::cli
