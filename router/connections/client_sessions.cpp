#include "router/connections/client_sessions.h"

#include <algorithm>

namespace jetway::router {

ClientSession session_of(const Connection& client) {
    const ForwardingState& state = client.forwarding;
    return {.session = client.session,
            .owner = client.owner,
            .number = client.client_number,
            .received = state.envelopes_in,
            .services = {state.detached.begin(), state.detached.end()},
            .protected_callers = state.protected_callers.store(),
            .has_called_protected = state.has_called_protected,
            .earlier = state.flows.earlier};
}

void ClientSessions::restore(const std::vector<ClientSession>& sessions, base::Instant until) {
    for (const ClientSession& session : sessions) {
        by_number_.emplace(session.number, session).first->second.until = until;
    }
}

void ClientSessions::expire(base::Instant now) {
    std::erase_if(by_number_, [now](const auto& one) {
        return now >= one.second.until && !one.second.has_jobs;
    });
}

bool ClientSessions::keep(const Connection& client, base::Instant now) {
    constexpr std::size_t sessions_max = 4'096;
    expire(now);
    if (by_number_.size() >= sessions_max) {
        return false;
    }
    (by_number_[client.client_number] = session_of(client)).until = now + lifetime;
    return true;
}

std::optional<ClientSession> ClientSessions::take(const Connection& client, base::Instant now) {
    expire(now);
    const auto found = std::ranges::find_if(by_number_, [&](const auto& one) {
        return one.second.session == client.session && one.second.owner == client.owner;
    });
    if (client.session.empty() || found == by_number_.end()) {
        return std::nullopt;
    }
    return std::move(by_number_.extract(found).mapped());
}

std::vector<ClientSession> ClientSessions::take_all(base::Instant now) {
    std::vector<ClientSession> sessions;
    for (auto& [number, session] : std::exchange(by_number_, {})) {
        if (now < session.until || session.has_jobs) {
            sessions.push_back(std::move(session));
        }
    }
    return sessions;
}

std::uint64_t ClientSessions::free_number(TerminalId terminal,
                                          const ConnectionTable& connections) const {
    constexpr std::uint64_t above_all_terminals = std::uint64_t{1} << 32U;
    std::uint64_t number = terminal;
    while (by_number_.contains(number) || connections.find_client(number) != nullptr) {
        number += above_all_terminals;
    }
    return number;
}

}  // namespace jetway::router
