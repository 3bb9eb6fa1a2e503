// StoredState: keeps a router's decisions, revocations and members in files, and gives them to the next one.
//
//   STATE/MACHINE.decisions.json      only with `state`
//   STATE/MACHINE.revocations.json    without `state`, it is beside the machine's certificate
//   STATE/MACHINE.members.json        in the same folder; the roster, and addresses that answered
//
// If that folder can't be written, a spare one takes its place (state_folders.h). Revocations are
// read from all of these folders, so none is lost when `state` is added.
//
// A file is made when there is something to keep. One that can't be understood is renamed, never
// overwritten.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "config/deployment.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/discovery/discovery.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/io/state_file.h"

namespace jetway::daemon {

class StoredState {
public:
    // True for instances that come back by themselves, such as containers.
    using IsTransient = std::function<bool(const services::InstanceKey&)>;

    // `carriers` and `discovery` are borrowed.
    StoredState(Carriers& carriers, Discovery& discovery, IsTransient is_transient);

    // Follows the deployment. The first call restores the decisions.
    void configure(const config::MachineConfig& machine, const std::string& folder);
    // Call it when either may have changed.
    void on_change();
    void on_members_change();
    // Saves, and from then on keeps the decisions and members as they are: a shutdown drains and
    // disconnects everything.
    void freeze_decisions();
    // Says what this router can't keep where the deployment wants it, and what to do.
    const std::vector<std::string>& warnings() const { return warnings_; }

private:
    struct File {
        std::string path{};  // empty: none
        std::string text{};  // as it was last read or saved
        std::unique_ptr<io::StateFile> writer{};
    };

    template <typename T>
    std::optional<T> load(File& file, const std::string& path,
                          base::Result<T> (*parse)(std::string_view),
                          T (*salvage)(std::string_view));
    void check_folders(const config::MachineConfig& machine, const StateFolders& state,
                       const StateFolders& certificates);
    void restore_members(const std::string& path);
    void save_members();
    void save(bool is_stopping = false);
    void save(File& file, std::string text, bool is_empty);

    Carriers& carriers_;
    Discovery& discovery_;
    IsTransient is_transient_;
    std::vector<std::string> warnings_;
    File decisions_;
    File revocations_;
    File members_;
    bool has_new_members_ = false;
    base::Instant members_saved_at_{};
    std::size_t revocations_saved_ = 0;
    bool has_started_ = false;
    bool is_frozen_ = false;
    base::Instant next_save_{};
    io::Timer timer_;
};

}  // namespace jetway::daemon
