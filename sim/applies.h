// Applies: an operator who runs `jetway apply` at host 0 while faults happen, and the mishaps that
// come with it: forged and replayed documents, a damaged copy, an issuer restored from a backup.
//
// Checked: no router obeys a document that the operator didn't sign, or goes back to an older one.
// A router with a damaged copy allows no call. At rest, all obey the newest document, and exactly
// the machines that it allows can call the protected service.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "sim/service.h"

namespace jetway::sim {

class Applies {
public:
    // `world` is borrowed. The protected service runs at its last host.
    Applies(World& world, std::uint64_t seed);

    // Does nothing while the issuer is down.
    void apply();
    // Lets some of everything happen until then.
    void schedule(base::Instant until);
    // Runs the world for a few seconds. Returns what is wrong, or an empty text.
    std::string wrong_at_rest();

private:
    void offer_bad_document(bool is_forged);
    void restart_with_other_copy(HostId host, bool is_damaged);
    std::string wrong_with_history(HostId host) const;
    std::string wrong_with_calls();

    World& world_;
    base::Random random_;
    std::vector<envelope::MeshDocument> signed_;
    Ledger ledger_;
    std::vector<std::unique_ptr<Service>> services_;  // one at each host
    bool has_damaged_ = false;
    std::string violation_;
};

}  // namespace jetway::sim
