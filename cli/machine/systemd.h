// The set-up commands use these functions to work with systemd. They block.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "runtime/transport/proxy.h"

namespace jetway::cli {

// Runs a command, and returns its output as one line. If it fails, the error has that output.
base::Result<std::string> run_system_program(const std::vector<std::string>& command);
// True if systemd runs, and the command has succeeded.
bool run_systemctl(std::vector<std::string> arguments);

// The user who has run this command with sudo. Empty if there is none, or if it is root.
std::string sudo_user();

// A unit doesn't inherit the environment of the user's shell. The packaged units read this file.
inline constexpr const char* packaged_proxy_file = "/etc/jetway/proxy.env";

// `https_proxy` and `no_proxy` of this process. Both are empty unless there is a proxy to use.
transport::ProxySettings proxy_of_environment();
// The file is only for root, because the URL can have a password.
base::Result<void> store_packaged_proxy(const transport::ProxySettings& proxy);
// Gives this process the variables of that file, unless it has a proxy of its own.
void adopt_packaged_proxy();

}  // namespace jetway::cli
