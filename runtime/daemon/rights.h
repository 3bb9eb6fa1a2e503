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

// Calls visit(path) for each token file. The path is empty where there is none.
template <typename Visit>
void for_each_token_file(config::MachineConfig& machine, const Visit& visit) {
    visit(machine.socket_rules.token_file);
    for (config::LocalTerminalConfig& local : machine.locals) {
        visit(local.rules.token_file);
    }
    for (config::LocalTerminalConfig& debug : machine.debugs) {
        visit(debug.rules.token_file);
    }
    for (config::Listener& http : machine.admin.listen) {
        visit(http.token_file);
    }
}

// Sets `machine.router.locals` and `machine.router.control`. Root and the user of this process may
// always connect. Error `config`: a user or group doesn't exist, or a token's file has more than
// one line or can be read by others. Then nothing has changed.
base::Result<void> look_up_rights(config::MachineConfig& machine, const Accounts& accounts);

// Programs stay connected when a reload removes or renames their terminal, so its rules must stay,
// too. Call it after look_up_rights().
void keep_rules_of_removed_terminals(const config::MachineConfig& old,
                                     config::MachineConfig& fresh);

}  // namespace jetway::daemon
