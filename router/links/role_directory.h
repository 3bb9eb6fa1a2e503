// RoleDirectory: the roles and limits of each machine, as its newest certificate proves them.
//
// A certificate comes from a TLS handshake, or from the proof in a catalog, which callers need to
// find the instances before they connect. Its roles end when it expires, or by a revocation.
// Its limits end when it is revoked, and a machine without limits has taken its name.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "envelope/announce.h"
#include "router/links/record_keys.h"
#include "router/links/revocations.h"

namespace jetway::router {

// The bytes that a machine signs for the `roleProof` of its catalog.
base::Bytes role_statement(std::string_view machine);

class RoleDirectory {
public:
    // Both must outlive this object.
    RoleDirectory(const RecordKeys& keys, const Revocations& revocations)
        : keys_(keys), revocations_(revocations) {}

    const std::vector<std::string>& roles_of(std::string_view machine) const;
    bool has(std::string_view machine, std::string_view role) const;
    const envelope::Limits* limits_of(std::string_view machine) const;
    bool has_seen_limits() const { return has_seen_limits_; }
    // Returns true if the machine's roles belong to another key, or if it has other limits.
    bool is_superseded(std::string_view machine, const Arrival& peer) const;
    std::size_t size() const { return machines_.size(); }

    // Takes a certificate of a trusted CA. Returns true if its machine's roles have changed.
    bool on_certificate(const PeerCertificate& certificate);
    // Returns false if the catalog has a false proof.
    bool on_catalog(const envelope::Catalog& catalog);
    // Applies the revocations and the clock.
    void review();
    // Forgets the machines that were absent at this call and at the one before it.
    void prune(const std::function<bool(const std::string& machine)>& is_present);
    // Forgets all certificates, because the CAs may have changed. `learn` passes them in again.
    void relearn(const std::function<void()>& learn);

    // Returns true, once, if verdicts of the access rules may have become wrong.
    bool take_changed() { return std::exchange(has_changed_, false); }
    // Returns true, once, if is_superseded() may have become true for a certificate.
    bool take_new_key() { return std::exchange(has_new_key_, false); }
    // Returns true, once, if the limits of a name have ended or changed.
    bool take_ended_limits() { return std::exchange(has_ended_limits_, false); }

private:
    struct Machine {
        PeerCertificate certificate;
        std::vector<std::string> roles;
        std::uint64_t proof_digest = 0;  // of the last proof that was checked
        bool is_absent = false;
        bool has_plain_catalog = false;  // one without a proof has come after the certificate
    };

    void review_limits(Machine& machine);
    std::vector<std::string> valid_roles(const PeerCertificate& certificate) const;

    const RecordKeys& keys_;
    const Revocations& revocations_;
    std::map<std::string, Machine, std::less<>>
        machines_;  // only those that have had roles or limits
    bool has_changed_ = false;
    bool has_new_key_ = false;
    bool has_seen_limits_ = false;
    bool has_ended_limits_ = false;
};

}  // namespace jetway::router
