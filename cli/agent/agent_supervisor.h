// The first process of `jetway agent`. It starts the others, passes signals on, and reaps orphans.
//
//   supervisor ──► router    joins, and runs the router; it is restarted if it dies
//              ├─► check     asks the issuer when the router is alone, or its certificate has expired
//              ├─► command   starts when the router knows the mesh
//              └─► guard     stops the command's processes if the supervisor is killed
//
// The supervisor has no threads and no event loop, so its children can go on after fork(2) without
// exec. That keeps the token out of their arguments and their environment. They all end with it.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

#include "cli/agent/agent_board.h"

namespace jetway::cli {

// Exit codes of the router and the check, besides those of output.h.
inline constexpr int agent_exit_renewed = 100;  // the router must load a new certificate
inline constexpr int agent_exit_revoked = 101;

struct AgentPlan {
    // Each runs in a child process, and returns its exit code. A failure ends the agent.
    std::function<int(bool is_restart)> router;
    std::function<int()> check;
    std::vector<std::string> command;  // may be empty
    base::Duration start_timeout;      // 0: none
    AgentStop::Options stop;
    int stop_signal = SIGTERM;  // it stops the agent, as SIGTERM always does
};

struct AgentEnd {
    int exit_code = 0;
    bool is_revoked = false;
};

// Returns 0 if the program can be started. Otherwise it prints why, and returns 126 or 127.
int check_agent_command(const std::string& program);
// Returns when all processes have ended. Signals stay blocked.
AgentEnd supervise_agent(const AgentPlan& plan, AgentBoard& board);

}  // namespace jetway::cli
