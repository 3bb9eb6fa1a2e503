// Looks up the users, groups and token files that the deployment's rules name.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/result.h"
#include "config/deployment.h"

namespace jetway::daemon {

// The numbers of users and groups, by name. Nothing for one that doesn't exist.
struct Accounts {
    std::map<std::string, std::optional<std::uint32_t>> users{};
    std::map<std::string, std::optional<std::uint32_t>> groups{};
};

// The users and groups that the rules call by name, not yet looked up.
Accounts named_accounts(const config::MachineConfig& machine);
// It blocks for as long as a directory service such as LDAP takes. Any thread may call it.
Accounts look_up_accounts(Accounts accounts);

// Sets `machine.router.locals` and `machine.router.control`. Root and the user of this process may
// always connect. Error `config`: a user or group doesn't exist, or a token's file has more than
// one line or can be read by others. Then nothing has changed.
base::Result<void> look_up_rights(config::MachineConfig& machine, const Accounts& accounts);

}  // namespace jetway::daemon
