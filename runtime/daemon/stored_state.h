// StoredState: keeps a router's decisions, revocations and members in files, and gives them to the next one.
//
//   STATE/MACHINE.decisions.json
//   STATE/MACHINE.revocations.json    without `state`, it is beside the machine's certificate
//   STATE/MACHINE.members.json        in the same folder; the roster, and addresses that answered
//   STATE/MACHINE.revocation-ages.json   in the same folder, at the issuer; see HorizonSigner
//
// If that folder can't be written, a spare one takes its place (state_folders.h). Revocations are
// read from all of these folders, so none is lost when `state` is added.
//
// Commands that arrive together share one write. Their answers wait for it, and the loop doesn't.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "config/deployment.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/certificates/horizon_signer.h"
#include "runtime/daemon/discovery/discovery.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/daemon/stored_file.h"

namespace jetway::daemon {

class StoredState final : private router::Storage {
public:
    // True for instances that come back by themselves, such as containers.
    using IsTransient = std::function<bool(const services::InstanceKey&)>;

    // `carriers` and `discovery` are borrowed.
    StoredState(Carriers& carriers, Discovery& discovery, IsTransient is_transient);
    ~StoredState() override;
    StoredState(const StoredState&) = delete;
    StoredState& operator=(const StoredState&) = delete;

    // Follows the deployment. The first call restores the decisions.
    void configure(const config::MachineConfig& machine, const std::string& folder);
    // Call it when either may have changed.
    void on_change();
    void on_members_change();
    void set_issuer(bool is_issuer) {
        is_issuer_ = is_issuer;
        horizons_.configure(is_issuer ? issuer_paths_ : HorizonSigner::Paths());
    }
    // Saves, and from then on keeps the decisions and members as they are: a shutdown drains and
    // disconnects everything.
    void freeze_decisions();
    // Says what this router can't keep where the deployment wants it, and what to do.
    const std::vector<std::string>& warnings() const { return warnings_; }

private:
    void commit(const router::ControlRequest& request, OnCommitted then) override;
    base::Result<void> commit_now(const router::ControlRequest& request) override;
    base::Result<StoredFile*> file_for(const router::ControlRequest& request);
    base::Error not_stored(const base::Error& why);
    void start_commits();
    void check_folders(const config::MachineConfig& machine, const StateFolders& state,
                       const StateFolders& certificates);
    void restore_members(const std::string& path);
    void save_members();
    base::Instant members_due(base::Instant now) const;
    void save(bool is_stopping = false);
    services::Decisions lasting_decisions() const;
    void save_decisions_and_revocations();

    Carriers& carriers_;
    Discovery& discovery_;
    IsTransient is_transient_;
    std::vector<std::string> warnings_;
    StoredFile decisions_;
    StoredFile revocations_;
    StoredFile members_;
    HorizonSigner horizons_{carriers_};
    HorizonSigner::Paths issuer_paths_;
    bool is_issuer_ = false;
    std::optional<services::Decisions> decisions_saved_;
    bool can_save_ = true;
    std::vector<std::pair<StoredFile*, OnCommitted>> new_commits_;  // not saved yet
    std::size_t open_commits_ = 0;
    bool has_new_members_ = false;
    std::vector<discovery::KnownMachine> addresses_saved_;
    std::vector<std::uint64_t> seeds_;
    base::Instant members_saved_at_{};
    std::uint64_t revocations_saved_ = 0;  // their digest
    bool has_started_ = false;
    bool is_frozen_ = false;
    base::Instant next_save_{};
    io::Timer timer_;
    io::Timer commit_timer_;
};

}  // namespace jetway::daemon
