// AgentMember: the work of an agent's child processes (agent_supervisor.h). It joins with
// join_machine(), and runs the router with daemon::run().
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/address.h"
#include "cli/agent/agent_board.h"
#include "cli/agent/agent_folder.h"
#include "cli/membership/join_machine.h"
#include "runtime/daemon/run.h"

namespace jetway::cli {

struct AgentMember {
    // Both return an exit code, and print the reason of a failure.
    int run_router(bool is_restart) const;
    int check() const;

    AgentFolder& folder;
    enrollment::Token token;
    std::string machine;  // the name to ask for; may be empty
    // Returns the text of the router's deployment file.
    std::function<std::string(const std::string& machine)> deployment;
    daemon::RunOptions router;
    std::optional<base::Address> monitor;
    AgentStop::Options stop;
    bool is_strict;  // --strict-ready
    bool has_proxy;
    std::set<std::string> registered;  // services
    std::set<std::string> forwarded;   // services
    AgentBoard& board;
};

}  // namespace jetway::cli
