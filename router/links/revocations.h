// Revocations: the revocations that this router knows. The set only grows, so nobody can roll it
// back, and it doesn't matter in which order its entries arrive.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "envelope/records.h"
#include "router/connections/arrival.h"

namespace jetway::router {

// True if the certificate is for that machine. Letter case doesn't matter.
bool is_certificate_of(const PeerCertificate& certificate, const std::string& machine);
// True if the revocation covers that certificate.
bool covers(const envelope::Revocation& revocation, const PeerCertificate& certificate);
// The message with which a revoked machine is refused.
std::string revoked_text(const envelope::Revocation& revocation);

class Revocations {
public:
    static constexpr std::size_t size_max = 10'000;
    // By their statements. A signature can be changed without becoming invalid, so it is no key.
    using All = std::map<base::Bytes, envelope::Revocation>;

    // Sets who checks that a trusted CA has signed a revocation. Without it, none is taken.
    using Verify = std::function<bool(const envelope::Revocation&)>;
    void set_verify(Verify verify) { verify_ = std::move(verify); }

    // Returns false if it is known already. Errors: `forbidden`, `overloaded`.
    base::Result<bool> add(const envelope::Revocation& revocation);
    // For one that was verified before it was stored.
    void restore(const envelope::Revocation& revocation);

    // The revocation that covers the certificate, or null.
    const envelope::Revocation* find(const PeerCertificate& certificate) const;
    // The reason for a refusal, if the certificate is revoked.
    std::optional<std::string> why_revoked(const PeerCertificate& certificate) const;
    // Returns true if a revocation has envelope::role_key() or renewal_key(), and covers a
    // certificate that began at `not_before`.
    bool has_claim(const std::string& key, std::int64_t not_before) const;
    // The certificate's roles, without those that were taken away.
    std::vector<std::string> roles_of(const PeerCertificate& certificate) const;
    const All& all() const { return all_; }

private:
    Verify verify_;
    All all_;
    std::multimap<std::string, const envelope::Revocation*> by_key_;
    std::multimap<std::string, const envelope::Revocation*> by_machine_;  // in lower case
};

}  // namespace jetway::router
