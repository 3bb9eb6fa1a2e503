#include "router/links/revocations.h"

#include <strings.h>

#include <algorithm>

namespace jetway::router {

bool covers(const envelope::Revocation& revocation, const PeerCertificate& certificate) {
    const auto is_machine = [&revocation](const std::string& name) {
        return ::strcasecmp(name.c_str(), revocation.machine.c_str()) == 0;
    };
    return std::ranges::find(revocation.keys, certificate.key) != revocation.keys.end() ||
           (certificate.not_before <= revocation.issued_until &&
            std::ranges::any_of(certificate.names, is_machine));
}

base::Result<bool> Revocations::add(const envelope::Revocation& revocation) {
    if (all_.contains(revocation.statement)) {
        return false;
    }
    if (!verify_ || !verify_(revocation)) {
        return base::Error{"forbidden", "the revocation of " + revocation.machine +
                                            " is not signed by a CA that this router trusts"};
    }
    if (all_.size() >= size_max) {
        return base::Error{"overloaded", "this router has " + std::to_string(size_max) +
                                             " revocations: replace the CA"};
    }
    restore(revocation);
    return true;
}

std::optional<std::string> Revocations::why_revoked(const PeerCertificate& certificate) const {
    for (const auto& [statement, revocation] : all_) {
        if (covers(revocation, certificate)) {
            return "the certificate of " + revocation.machine + " is revoked";
        }
    }
    return std::nullopt;
}

}  // namespace jetway::router
