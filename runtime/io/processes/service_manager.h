// The service manager that has started this process, such as systemd. Without one, there are no
// passed sockets, and notifications go nowhere.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"

namespace jetway::io {

// Tells the manager a state of this process, such as "READY=1". sd_notify(3) lists them.
void notify_manager(std::string_view state);

// The manager restarts this process if it gets no "WATCHDOG=1" for this long. Empty: it doesn't
// watch.
std::optional<base::Duration> watchdog_patience();

// The paths of the Unix sockets at which the manager listens for this process.
std::vector<std::string> passed_sockets();
// A file descriptor of its own for the passed socket at `path`, or -1 if there is none. Closing it
// doesn't close the manager's: connections then wait for the next process.
int open_passed_socket(const std::string& path);

}  // namespace jetway::io
