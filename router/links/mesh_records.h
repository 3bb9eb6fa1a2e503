// MeshRecords: the revocations and policy records that every router of the mesh shares. It takes
// them from neighbours, from commands and from the router before this one, decides which ones count,
// and expels revoked machines. RecordExchange floods them.
#pragma once

#include <utility>
#include <vector>

#include "gossip/gossip.h"
#include "router/links/peering.h"
#include "router/links/record_exchange.h"
#include "router/services/local_services.h"

namespace jetway::router {

class MeshRecords {
public:
    // All of these must outlive this object.
    MeshRecords(Peering::Shared shared, Peering& peering, const gossip::Gossip& gossip,
                services::LocalServices& services)
        : of_(shared),
          peering_(peering),
          gossip_(gossip),
          services_(services),
          exchange_(shared.connections, peering.neighbours(), revocations_, services.policies()) {}

    // A RECORDS frame has come.
    void on_frame(Connection& connection, base::ByteView body, base::Instant now);
    // Errors: see Revocations::add.
    base::Result<void> revoke(const envelope::Revocation& revocation, base::Instant now);
    void restore(const std::vector<envelope::Revocation>& revocations);
    void set_revocation_check(Revocations::Verify verify);
    // Call it when a command or the deployment may have changed a policy.
    void spread_policies();

    // The machines that were revoked since the last call.
    std::vector<std::string> take_revoked() { return std::exchange(revoked_, {}); }
    // True if a record has changed since the last call.
    bool take_changed() { return std::exchange(has_changed_, false); }

    const Revocations& revocations() const { return revocations_; }
    RecordExchange& exchange() { return exchange_; }

private:
    Peering::Shared of_;
    Peering& peering_;
    const gossip::Gossip& gossip_;
    services::LocalServices& services_;
    Revocations revocations_;
    RecordExchange exchange_;
    std::vector<std::string> revoked_;
    bool has_changed_ = false;
};

}  // namespace jetway::router
