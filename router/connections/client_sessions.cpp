#include "router/connections/client_sessions.h"

#include <algorithm>

namespace jetway::router {

void ClientSessions::restore(const std::vector<ClientSession>& sessions, base::Instant until) {
    until_ = until;
    for (const ClientSession& session : sessions) {
        by_number_.emplace(session.number, session);
    }
}

std::optional<ClientSession> ClientSessions::take(const Connection& client, base::Instant now) {
    if (now >= until_) {
        std::erase_if(by_number_, [](const auto& one) { return !one.second.has_jobs; });
    }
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
        if (now < until_ || session.has_jobs) {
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
