// Control requests: questions and commands to a router (docs/protocol.md, "Requests to
// router@machine").
#pragma once

#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "envelope/json.h"
#include "runtime/client/client.h"

namespace jetway::client {

struct ControlRequest {
    std::string request;  // "status", "routes", …
    envelope::Json args;  // null if there are none
    std::string machine;  // empty for the router that this client is connected to
};

// The `data` of the request's envelope, as raw msgpack.
base::Bytes control_data(const ControlRequest& request);

// Sends the request and returns the answer, which is an object. Errors: those of Client::request,
// and `bad-data` for any other answer. Blocking.
base::Result<envelope::Json> control(Client& client, const ControlRequest& request,
                                     base::Duration timeout);

// Asks the routers of these machines, several at a time. `timeout` is for each answer. Blocking.
using Answers = std::map<std::string, base::Result<envelope::Json>>;
Answers control_all(Client& client, const std::string& request,
                    const std::vector<std::string>& machines, base::Duration timeout);

}  // namespace jetway::client
