// RoleKeeper: feeds the RoleDirectory with the certificates of handshakes and catalogs, and expels
// a peer whose name has roles under another key. Left to Router: applying the access rules again.
#pragma once

#include "gossip/gossip.h"
#include "router/links/peering.h"
#include "router/links/role_directory.h"

namespace jetway::router {

class RoleKeeper {
public:
    // All of these must outlive this object.
    RoleKeeper(Peering::Shared shared, Peering& peering, const gossip::Gossip& gossip,
               const RecordKeys& keys, const Revocations& revocations)
        : of_(shared),
          peering_(peering),
          gossip_(gossip),
          keys_(keys),
          directory_(keys, revocations) {}

    const RoleDirectory& directory() const { return directory_; }
    envelope::RoleLookup lookup() const;
    const envelope::Claims& own_claims() const { return keys_.own.claims; }
    const base::Bytes& own_proof() const { return own_proof_; }

    // Returns the reason if the peer of this handshake must be refused.
    std::optional<std::string> on_hello(const Connection& connection, std::string_view machine);
    // See Gossip::CatalogWatch.
    std::string on_catalog(LinkId link, envelope::Catalog& catalog, base::Instant now);
    void on_keys_changed();
    void on_revocation() { needs_review_ = directory_.size() > 0; }

    // Returns true if lookup() or this machine's own claims have changed.
    bool turn(base::Instant now);
    base::Instant next_deadline() const { return directory_.size() > 0 ? review_at_ : base::never; }

private:
    bool is_present(const std::string& machine) const;
    void expel_superseded(base::Instant now);

    Peering::Shared of_;
    Peering& peering_;
    const gossip::Gossip& gossip_;
    const RecordKeys& keys_;
    RoleDirectory directory_;
    base::Bytes own_proof_;
    PeerCertificate own_certificate_;
    std::uint64_t version_ = 0;
    base::Instant review_at_{};
    bool needs_review_ = false;
    bool has_late_roles_ = false;
    bool has_new_certificate_ = false;
};

}  // namespace jetway::router
