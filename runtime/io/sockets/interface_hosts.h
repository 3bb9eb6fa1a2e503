// The IP addresses of this machine.
#pragma once

#include <string>
#include <vector>

namespace jetway::io {

// The addresses of all interfaces that are up, without IPv6 link-local ones. Those of the interface
// with the default route come first. Empty if the system doesn't tell.
std::vector<std::string> interface_hosts();

}  // namespace jetway::io
