// ClientSessions: the clients that may still connect again, after a restart of the router or a break of
// their connection (docs/protocol.md, "Client sessions"). Nobody else gets their addresses.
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
    bool has_jobs = false;      // of a pool: the session then outlasts `lifetime`
    std::uint64_t earlier = 0;  // envelopes of the connections before the last one
    base::Instant until{};      // when it expires
};

// All but `attached` and `has_jobs`. `services` lacks those that are attached.
ClientSession session_of(const Connection& client);

class ClientSessions {
public:
    // Clients keep their answers for so long.
    static constexpr base::Duration lifetime = std::chrono::seconds(30);

    void restore(const std::vector<ClientSession>& sessions, base::Instant until);
    // Returns false if there is no room.
    bool keep(const Connection& client, base::Instant now);
    // Returns the session that this client continues, if there is one.
    std::optional<ClientSession> take(const Connection& client, base::Instant now);
    std::vector<ClientSession> take_all(base::Instant now);
    // A number for a client that continues none.
    std::uint64_t free_number(TerminalId terminal, const ConnectionTable& connections) const;

private:
    void expire(base::Instant now);

    std::map<std::uint64_t, ClientSession> by_number_;
};

}  // namespace jetway::router
