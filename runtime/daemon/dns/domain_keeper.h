// DomainKeeper: tells names::ProtectedNames which domains the services have, and keeps its memory
// of them in STATE/MACHINE.domains. So a domain stays with its protected service also if this
// router restarts while the service is down.
#pragma once

#include <cstdint>
#include <optional>

#include "config/deployment.h"
#include "protocols/names/protected_names.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/daemon/stored_file.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

class DomainKeeper {
public:
    // Both are borrowed.
    DomainKeeper(Carriers& carriers, names::ProtectedNames& names);

    void configure(const config::MachineConfig& machine, const StateFolders& state);
    // Catches up with the route table. It also does so by itself, once a second.
    void follow_table();
    void follow_soon() { timer_.set(carriers_.loop().now()); }

private:
    bool has_given_up(const names::DomainClaim& holder) const;

    Carriers& carriers_;
    names::ProtectedNames& names_;
    bool is_on_ = false;
    std::optional<std::uint64_t> computed_;  // of the route table
    StoredFile file_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
