// Finds the router to connect to: --socket, or $JETWAY_SOCKET, or the only *.sock in the default
// directory, or <host name>.sock there. A user without a router of their own gets the system's.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/options.h"
#include "runtime/client/client.h"

namespace jetway::cli {

using client::RouterAccess;

// /run/jetway for root, else $XDG_RUNTIME_DIR/jetway, or /tmp/jetway-<uid> if that is not set.
std::string default_directory();

// Everything that the choice depends on.
struct Environment {
    std::string socket_variable;       // $JETWAY_SOCKET
    std::string directory;             // the default directory
    std::vector<std::string> sockets;  // the *.sock there, sorted
    std::string host;
    std::optional<base::Error> fault{};  // why no router in the directory can be used
};

Environment read_environment();

// Error `no-router` if there are several routers to choose from, `usage` for a wrong address.
base::Result<transport::Target> choose_router(const std::string& socket_option,
                                              const Environment& environment);

// How to connect to the router. On failure it prints why, and sets `exit_code`.
std::optional<RouterAccess> find_router(const RouterOptions& options, int& exit_code);

void say_waiting(const std::string& where);

// If no router is named, it can only be found once it has a socket. The loop may set `is_stopping`.
void wait_for_socket(client::Runtime& runtime, const RouterOptions& options,
                     const bool& is_stopping, base::Instant deadline);

// True if waiting wouldn't help after this failure to connect.
bool is_lasting(const base::Error& failure);

// Prints why the connection to the router has failed, and returns the exit code.
int fail_to_connect(const transport::Target& router, const RouterOptions& options,
                    const base::Error& error);

// Connects to the router. On failure it prints why, sets `exit_code` and returns nullptr.
std::unique_ptr<client::Client> reach_router(client::Runtime& runtime, const RouterOptions& options,
                                             int& exit_code);

}  // namespace jetway::cli
