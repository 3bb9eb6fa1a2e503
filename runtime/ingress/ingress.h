// The ingress: keeps a HAProxy up to date with a routing file or a control plane, and with the
// instances in the mesh.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "faces/ingress/haproxy.h"
#include "runtime/client/client.h"
#include "runtime/ingress/output.h"

namespace jetway::ingress {

// The rules that were used last. They hold until there are better ones.
inline std::string last_rules_file(const std::string& folder) {
    return folder + "/last-rules";
}

struct RunOptions {
    Site site;
    std::string file;                    // the routing file; empty with a control plane
    std::optional<base::Address> plane;  // the control plane
    transport::Security plane_security;
    std::string kept_rules;  // a copy of the last good rules, in `state`; may be empty
    std::string machine;     // of the deployment file; may be empty
    bool starts_haproxy = true;
    bool needs_router = false;  // even if no rule leads into the mesh
    // Tells the user why, if it finds none. Then it is called again once has_router() is true.
    std::function<std::optional<client::RouterAccess>()> find_router;
    std::function<bool()> has_router;
    // Called each second, if it is set. Returns the settings if they may have changed.
    std::function<std::optional<tracing::Options>()> poll_tracing;
};

enum class Ending : std::uint8_t {
    serving,        // by a signal; HAProxy goes on
    idle,           // by a signal, before HAProxy had rules
    invalid_rules,  // there are none that can be used
    refused,        // HAProxy doesn't take them
};

// Runs until SIGINT or SIGTERM, or ends at once if it can't start.
Ending run(client::Runtime& runtime, const RunOptions& options, const Output& output);

}  // namespace jetway::ingress
