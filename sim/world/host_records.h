// This class does the daemon's work on records for a simulated machine. It gives the router keys,
// keeps the mesh configuration and the members for the next router, and applies that configuration.
#pragma once

#include <optional>
#include <vector>

#include "router/discovery/membership.h"
#include "router/router.h"

namespace jetway::sim {

class HostRecords {
public:
    // The signature of the simulated CA.
    static base::Bytes ca_signature_of(base::ByteView statement);

    // Keys for a machine whose certificate has claims. With another `ca`, the certificate is forged.
    static router::RecordKeys keys_of(const router::PeerCertificate& own,
                                      const std::function<std::int64_t()>& unix_seconds,
                                      const std::string& ca = "the CA");
    // The next router gets these keys. By default, its certificate has only a name.
    void set_keys(router::RecordKeys keys) { keys_ = std::move(keys); }

    // `own` are the options of the machine's own file. `membership` is null without seeds.
    void on_start(router::Router& router, const router::Options& own,
                  discovery::Membership* membership, base::Instant now);
    void on_new_document(router::Router& router, const router::Options& own, base::Instant now);
    void on_end(const router::Router& router, const discovery::Membership* membership,
                base::Instant now);

    // These two take effect at the next start.
    void damage_document();
    void replace_document(const envelope::MeshDocument& backup);

    // The documents that were in force here, since the stored one was last damaged or replaced.
    const std::vector<envelope::MeshDocument>& obeyed() const { return obeyed_; }

private:
    std::vector<envelope::MeshDocument> obeyed_;
    std::optional<router::RecordKeys> keys_;
    bool is_damaged_ = false;
    std::vector<envelope::MemberRecord> members_;
    std::vector<discovery::KnownMachine> reached_;
};

}  // namespace jetway::sim
