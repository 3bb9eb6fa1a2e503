#include "runtime/haproxy/server_sync.h"

#include <map>
#include <sstream>

#include "faces/ingress/quoting.h"
#include "router/services/words.h"

namespace jetway::haproxy {

namespace {

struct ServerState {
    std::string line;
    std::string ip;  // `-` for a Unix socket
    int running = 0;
    unsigned maintenance = 0;  // bit 0: by a command or by `disabled`
    std::uint32_t weight = 0;
};

// By `backend/server`.
std::map<std::string, ServerState> read_states(std::string_view text) {
    std::map<std::string, ServerState> all;
    for (auto line = services::next_part(text, "\n"); !line.empty();
         line = services::next_part(text, "\n")) {
        ServerState state{.line = std::string(line), .ip = {}};
        std::istringstream words(state.line);
        std::uint64_t id = 0;
        std::string backend;
        std::string server;
        if (words >> id >> backend >> id >> server >> state.ip >> state.running >>
            state.maintenance >> state.weight) {
            all.emplace(backend.append("/").append(server), std::move(state));
        }
    }
    return all;
}

void update(const std::string& place, const ingress::Server& server, const ServerState& state,
            std::vector<std::string>& commands) {
    const std::string set = "set server " + place;
    const std::size_t colon = server.address.rfind(':');
    std::string ip = server.address.substr(0, std::min(colon, server.address.find('%')));
    std::erase_if(ip, [](char c) { return c == '[' || c == ']'; });
    if (server.follows_name && ip != state.ip) {
        commands.push_back(set + " addr " + ip);
    }
    if (state.weight != server.weight) {
        commands.push_back(set + " weight " + std::to_string(server.weight));
    }
    if ((state.maintenance & 1U) != 0) {
        commands.push_back(set + " state ready");
    }
}

}  // namespace

ServerChanges server_changes(std::string_view state, const std::vector<ingress::Backend>& wanted) {
    std::map<std::string, ServerState> present = read_states(state);
    // `default-server` doesn't apply to the servers that a command adds.
    const std::string defaults(state.find("pool-conn-name", state.rfind("proc.features")) !=
                                       std::string_view::npos
                                   ? ingress::pool_name_option
                                   : "");
    ServerChanges changes;
    for (const ingress::Backend& backend : wanted) {
        const std::string prefix = backend.name + "/";
        for (const ingress::Server& server : backend.servers) {
            const std::string place = prefix + server.name;
            const auto known = present.extract(place);
            if (known.empty()) {
                changes.needed.push_back("add server " + place + " " +
                                         ingress::quote(server.address, ingress::Syntax::command) +
                                         ingress::server_options(server).append(defaults));
                changes.needed.push_back("enable server " + place);
            } else if (!server.address.empty()) {  // else the last address stays in use
                update(place, server, known.mapped(), changes.needed);
            }
        }
        for (auto gone = present.lower_bound(prefix);
             gone != present.end() && gone->first.starts_with(prefix); ++gone) {
            if ((gone->second.maintenance & 1U) == 0) {
                changes.needed.push_back("set server " + gone->first + " state maint");
            }
            changes.tidying.push_back("del server " + gone->first);
        }
    }
    return changes;
}

std::string failing_servers(std::string_view state) {
    constexpr unsigned in_maintenance = 3;  // by a command, or as the server that it tracks
    std::string text = "1\n";               // the format
    for (const auto& [place, server] : read_states(state)) {
        if (server.running == 0 && (server.maintenance & in_maintenance) == 0 &&
            !place.starts_with(ingress::http2_prefix)) {
            text += server.line + "\n";
        }
    }
    return text;
}

}  // namespace jetway::haproxy
