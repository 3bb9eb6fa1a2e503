// StateFolders: finds a folder where the router can keep what must outlive it.
//
// The folder of the deployment file may be read-only, as /etc is under systemd. Then files go to a
// spare one: $STATE_DIRECTORY, or else a folder below $XDG_STATE_HOME/jetway. Nothing is created here.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace jetway::daemon {

// Fails if this process can't make files in the folder, or can't make the folder.
base::Result<void> check_writable(const std::string& folder);

class StateFolders {
public:
    // With an empty `wanted`, there are no folders, and all paths are empty.
    explicit StateFolders(std::string wanted = {});

    const std::string& wanted() const { return wanted_; }
    // The folder to save in. It is `wanted()` also if neither can be written.
    const std::string& chosen() const { return is_spare_chosen_ ? spare_ : wanted_; }
    // Why `wanted()` can't be written; empty if it can.
    const std::string& why_not_wanted() const { return why_not_wanted_; }
    bool can_save() const { return why_not_wanted_.empty() || is_spare_chosen_; }

    // Where to save a file.
    std::string path(const std::string& name) const;
    // The files with this name that earlier routers have left, the newest first.
    std::vector<std::string> existing(const std::string& name) const;

private:
    std::string wanted_;
    std::string spare_;
    std::string why_not_wanted_;
    bool is_spare_chosen_ = false;
};

// The folders for `state`, whose relative path starts at `deployment_folder`.
StateFolders state_folders(const std::string& state, const std::string& deployment_folder);

}  // namespace jetway::daemon
