// Applies: an operator who runs `jetway apply` at host 0 while faults happen, and the mishaps that
// come with it: forged and replayed documents, a damaged copy, an issuer restored from a backup.
//
// Checked: no router obeys a document that the operator didn't sign, or goes back to an older one.
// A router with a damaged copy allows no call. At rest, all obey the newest document, and exactly
// the machines that it allows can call the protected service.
#pragma once

#include <string>
#include <vector>

#include "sim/workloads/workload.h"

namespace jetway::sim {

class Applies final : public Workload {
public:
    // `stage` must outlive this object. Its routers must not have started yet. The protected service
    // runs at its last machine.
    Applies(Stage& stage, std::uint64_t seed);

    void begin(const Period& period) override;
    void review() override;

    // Restarts the issuer from a backup, or any router with a damaged copy. Returns its host, or
    // nothing if it isn't running.
    std::optional<HostId> restart_with_other_copy();

private:
    const envelope::MeshDocument& sign(std::uint64_t serial);
    void apply();
    void offer_bad_document(bool is_forged);
    std::string wrong_with_history(HostId host) const;
    void check_calls();

    Stage& stage_;
    World& world_;
    base::Random random_;
    std::vector<envelope::MeshDocument> signed_;
    std::vector<Service*> services_;  // one at each machine
    bool has_damaged_ = false;
    bool has_news_ = true;  // since the last review
};

}  // namespace jetway::sim
