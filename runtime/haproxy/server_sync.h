// What to tell a running HAProxy so that it has the servers of a configuration.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "faces/ingress/config_writer.h"

namespace jetway::haproxy {

struct ServerChanges {
    std::vector<std::string> needed;
    std::vector<std::string> tidying;  // a server that has connections can't be deleted yet
};
// `state` is the answer to `show servers state; get var proc.features`.
ServerChanges server_changes(std::string_view state, const std::vector<ingress::Backend>& wanted);

// A file of states with only the servers that fail their checks.
std::string failing_servers(std::string_view state);

}  // namespace jetway::haproxy
