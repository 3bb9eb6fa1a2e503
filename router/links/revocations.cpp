#include "router/links/revocations.h"

#include <strings.h>

#include <algorithm>

#include "base/spelling.h"

namespace jetway::router {

bool is_certificate_of(const PeerCertificate& certificate, const std::string& machine) {
    return std::ranges::any_of(certificate.names, [&machine](const std::string& name) {
        return ::strcasecmp(name.c_str(), machine.c_str()) == 0;
    });
}

bool covers(const envelope::Revocation& revocation, const PeerCertificate& certificate) {
    return std::ranges::find(revocation.keys, certificate.key) != revocation.keys.end() ||
           std::ranges::count(revocation.keys, certificate.claims.token) > 0 ||
           (certificate.not_before <= revocation.issued_until &&
            is_certificate_of(certificate, revocation.machine));
}

std::string revoked_text(const envelope::Revocation& revocation) {
    if (revocation.machine == envelope::claims_subject) {
        return "the certificate is revoked, together with the token that it came from";
    }
    return "the certificate of " + revocation.machine + " is revoked";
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

void Revocations::restore(const envelope::Revocation& revocation) {
    const auto [entry, is_new] = all_.emplace(revocation.statement, revocation);
    if (!is_new) {
        return;
    }
    by_machine_.emplace(base::lower_case(revocation.machine), &entry->second);
    for (const std::string& key : revocation.keys) {
        by_key_.emplace(key, &entry->second);
    }
}

const envelope::Revocation* Revocations::find(const PeerCertificate& certificate) const {
    for (const std::string* key : {&certificate.key, &certificate.claims.token}) {
        if (const auto found = by_key_.find(*key); found != by_key_.end()) {
            return found->second;
        }
    }
    for (const std::string& name : certificate.names) {
        for (auto [one, end] = by_machine_.equal_range(base::lower_case(name)); one != end; ++one) {
            if (covers(*one->second, certificate)) {
                return one->second;
            }
        }
    }
    return nullptr;
}

bool Revocations::has_claim(const std::string& key, std::int64_t not_before) const {
    const auto [first, end] = by_key_.equal_range(key);
    return std::any_of(first, end, [not_before](const auto& one) {
        return not_before <= one.second->issued_until;
    });
}

std::vector<std::string> Revocations::roles_of(const PeerCertificate& certificate) const {
    if (certificate.names.empty() || find(certificate) != nullptr) {
        return {};
    }
    std::vector<std::string> roles = certificate.claims.roles;
    std::erase_if(roles, [&](const std::string& role) {
        return has_claim(envelope::role_key(certificate.names.front(), role),
                         certificate.not_before);
    });
    return roles;
}

std::optional<std::string> Revocations::why_revoked(const PeerCertificate& certificate) const {
    const envelope::Revocation* revocation = find(certificate);
    return revocation != nullptr ? std::optional(revoked_text(*revocation)) : std::nullopt;
}

}  // namespace jetway::router
