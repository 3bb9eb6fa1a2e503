// Sends control requests to a router without a connection, and reads the answers.
#pragma once

#include <nlohmann/json.hpp>

#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

// root, at a Unix socket.
Arrival root();
// A client that has sent HELLO. It is root, unless `arrival` says otherwise.
Peer& operator_at(Mesh& mesh, const std::string& machine, Arrival arrival = root());

ControlRequest asking(const std::string& name,
                      const std::map<std::string, std::string, std::less<>>& texts);
// Returns the answer after 50 ms, or the error's `code` and `detail` if the request is refused.
nlohmann::json ask(Mesh& mesh, const std::string& at, const ControlRequest& request,
                   const Arrival& who = root());

// The policy that the router at `at` uses for the service.
std::string policy_at(Mesh& mesh, const std::string& at, const std::string& service);

// Returns the row in which `key` has this value. There must be one.
const nlohmann::json& row(const nlohmann::json& rows, const char* key, std::string_view value);

}  // namespace jetway::router::testing
