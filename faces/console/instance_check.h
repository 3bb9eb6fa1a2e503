// InstanceCheck: the last step of a command that takes instances out of use, or sets a split. It
// warns of a service without an instance, and of a split that names a version without one. Other
// instances get that version's callers, so a rollback to it does nothing.
//
// The command has already succeeded, so a request that fails only leaves a warning out.
#pragma once

#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "faces/console/command.h"

namespace jetway::console {

// For each service, the versions of its instances that are up.
using VersionsUp = std::map<std::string, std::set<std::string>>;

// One sentence for each missing version. `policies` is the answer to `policy`.
std::vector<std::string> missing_versions(const envelope::Json& policies, const VersionsUp& up);

class InstanceCheck {
public:
    // The check finishes the command, which must pass it all further answers.
    void start(Host& host, std::set<std::string> services);
    bool has_started() const { return has_started_; }
    void on_answer(Host& host, const base::Result<envelope::Json>& answer);

private:
    void ask(Host& host, std::string name, envelope::Json args);
    void warn(Host& host) const;

    bool has_started_ = false;
    std::set<std::string> unasked_;
    std::size_t unanswered_ = 0;
    envelope::Json policies_;
    VersionsUp up_;
};

}  // namespace jetway::console
