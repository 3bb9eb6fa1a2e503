#include "faces/ingress/local_access.h"

#include <algorithm>
#include <utility>

#include "router/services/candidate.h"
#include "router/services/words.h"

namespace jetway::ingress {

namespace {

constexpr base::Duration old_process_lifetime = std::chrono::hours(1);  // `hard-stop-after`
constexpr std::size_t local_servers_max = 100'000;

std::string service_mark(std::string_view service) {
    return "_" + std::to_string(services::instance_id("forbidden", service)) + "_";
}

std::string stream_field(std::string_view line, std::string_view label) {
    const std::size_t at = line.find(label);
    line.remove_prefix(at == std::string_view::npos ? line.size() : at + label.size());
    return std::string(services::next_part(line, " "));
}

}  // namespace

std::string refusal_rule(std::string_view service) {
    return "    http-request deny deny_status 503 if { str(forbidden),map(" +
           std::string(Folder::server_map_name) + ") -m sub " + service_mark(service) + " }\n";
}

bool LocalAccess::update(const std::vector<Backend>& backends, const Services& services) {
    for (auto& [place, server] : servers_) {
        server.is_configured = false;
    }
    for (const Backend& backend : backends) {
        for (const Server& server : backend.servers) {
            if (!server.local_service.empty()) {
                servers_[backend.name + "/" + server.name] = {.service = server.local_service};
            }
        }
    }
    std::erase_if(servers_, [this](const auto& one) {
        return servers_.size() > local_servers_max && !one.second.is_configured;
    });
    std::map<std::string, std::string> forbidden;
    for (const auto& [place, server] : servers_) {
        const auto service = services.find(server.service);
        if (service != services.end() && service->second.is_local_forbidden) {
            forbidden.emplace(place, server.service);
        }
    }
    forbidden_.swap(forbidden);
    return forbidden_ != forbidden;
}

void LocalAccess::on_reloaded(base::Instant now) {
    std::erase_if(servers_, [now](const auto& one) { return one.second.expires < now; });
    for (auto& [place, server] : servers_) {
        if (!server.is_configured) {
            server.expires = std::min(server.expires, now + old_process_lifetime);
        }
    }
}

std::set<std::string> LocalAccess::services() const {
    std::set<std::string> names;
    for (const auto& [place, server] : servers_) {
        names.insert(server.service);
    }
    return names;
}

std::string LocalAccess::refusal_command() const {
    std::string marks = "_";
    for (const auto& [place, service] : forbidden_) {
        const std::string mark = service_mark(service);
        marks += marks.find(mark) == std::string::npos ? mark : "";
    }
    return "set map " + std::string(Folder::server_map_name) + " forbidden " + marks;
}

std::vector<std::string> LocalAccess::server_shutdowns() const {
    std::vector<std::string> commands;
    commands.reserve(forbidden_.size());
    for (const auto& [place, service] : forbidden_) {
        commands.push_back("shutdown sessions server " + place);
    }
    return commands;
}

std::vector<std::string> LocalAccess::stream_shutdowns(std::string_view streams) const {
    std::vector<std::string> commands;
    while (!streams.empty() && !forbidden_.empty()) {
        std::string_view line = services::next_part(streams, "\n");
        const std::string id(services::next_part(line, ": "));
        const std::string place = stream_field(line, " be=") + "/" + stream_field(line, " srv=");
        if (id.starts_with("0x") &&
            (place.starts_with('/') || place.ends_with('/') || forbidden_.contains(place))) {
            commands.push_back("shutdown session " + id);
        }
    }
    return commands;
}

}  // namespace jetway::ingress
