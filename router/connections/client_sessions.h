// ClientSessions: the clients of the router before this one that have not connected again yet
// (docs/protocol.md, "Client sessions"). Nobody else gets their addresses.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "router/connections/connection.h"

namespace jetway::router {

struct ClientSession {
    std::string session{};  // its SHA-256
    std::string owner{};
    std::uint64_t number = 0;
    std::uint64_t received = 0;           // envelopes
    std::vector<std::string> attached{};  // and not drained
    std::vector<std::string> services{};  // all that it may owe answers for
    ProtectedCallers::Names protected_callers{};
    bool has_called_protected = false;
    bool has_jobs = false;  // of a pool: the session then outlasts `lifetime`
};

class ClientSessions {
public:
    // Clients keep their answers for so long.
    static constexpr base::Duration lifetime = std::chrono::seconds(30);

    void restore(const std::vector<ClientSession>& sessions, base::Instant until);
    // Returns the session that this client continues, if there is one.
    std::optional<ClientSession> take(const Connection& client, base::Instant now);
    std::vector<ClientSession> take_all(base::Instant now);
    // A number for a client that continues none.
    std::uint64_t free_number(TerminalId terminal, const ConnectionTable& connections) const;

private:
    std::map<std::uint64_t, ClientSession> by_number_;
    base::Instant until_{};
};

}  // namespace jetway::router
