// LocalAccess: applies access rules to the connections that HAProxy makes directly to instances on
// its own machine. No router sees those.
//
// A service with an access rule is reached through the router, but only by the HAProxy process that
// starts after the rule has come. Older processes keep their WebSockets, and serve one more request on
// each idle connection. This class remembers which servers they may have, and writes the commands
// that cut them off. Sending the commands is left to others.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "faces/ingress/service_rules.h"

namespace jetway::ingress {

// A line of a backend, which refuses requests after LocalAccess::refusal_command() names the service.
std::string refusal_rule(std::string_view service);

class LocalAccess {
public:
    // Takes the backends that HAProxy is about to get. Returns true if the commands have changed.
    bool update(const std::vector<Backend>& backends, const Services& services);
    // Servers that have left the configuration will end with the old process.
    void on_reloaded(base::Instant now);
    // The services whose rules matter, even if no route leads to them any more.
    std::set<std::string> services() const;

    // For every process.
    std::string refusal_command() const;
    // For the current process.
    std::vector<std::string> server_shutdowns() const;
    // For an old process, which refuses commands about servers. `streams` is its answer to
    // `show sess`. A stream whose server can't be read from it is ended, too.
    std::vector<std::string> stream_shutdowns(std::string_view streams) const;

private:
    struct LocalServer {
        std::string service;
        bool is_configured = true;
        base::Instant expires = base::never;
    };

    std::map<std::string, LocalServer> servers_;    // by `backend/server`
    std::map<std::string, std::string> forbidden_;  // some of them, with their services
};

}  // namespace jetway::ingress
