// Asks the router which instances of a service can be used, and waits for changes.
#pragma once

#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>

#include "base/result.h"
#include "envelope/json.h"
#include "runtime/client/client.h"

namespace jetway::client {

struct SubscribeOptions {
    bool with_policy = false;  // also the policy and the breakers, and their changes
    base::Duration longest_wait = std::chrono::seconds(25);
};

// `after` is the revision of an earlier answer: the router then waits for a newer one, but answers
// after `longest_wait` at the latest. If it is `patience` late, `on_answer` gets the error `timeout`. Returns
// the number of the request, for Client::forget().
std::uint64_t subscribe(Client& router, const std::string& service,
                        std::optional<std::uint64_t> after, base::Instant now,
                        base::Duration patience,
                        std::function<void(base::Result<envelope::Json>)> on_answer,
                        SubscribeOptions options = {});

}  // namespace jetway::client
