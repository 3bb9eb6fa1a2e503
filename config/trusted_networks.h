// The entries of `trusted_networks`: interfaces such as `docker0` or `br-*`, IP addresses, and ranges.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace jetway::config {

bool is_network_entry(std::string_view entry);

struct NetworkClient {
    std::string host;       // its IP address
    std::string interface;  // of the route to it; empty if that is unknown
};

bool is_in_networks(const std::vector<std::string>& entries, const NetworkClient& client);

}  // namespace jetway::config
