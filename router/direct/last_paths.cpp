#include "router/direct/last_paths.h"

#include <algorithm>

#include "router/guards/confinement.h"

namespace jetway::router {

namespace {

// When links change, a route can be missing for a moment. That isn't worth a full announcement.
constexpr base::Duration last_path_open_delay = std::chrono::milliseconds(300);
// In this time, the machines behind the two ends find their ordinary routes, too.
constexpr base::Duration last_path_close_delay = std::chrono::seconds(3);
constexpr std::size_t filtering_machines_max = 10'000;

}  // namespace

void LastPaths::add(const Neighbour& link, base::Duration heartbeat_interval, base::Instant now) {
    paths_[link.machine] = {.link = link.id, .heartbeat_interval = heartbeat_interval};
    on_machine_changed(link.machine, now);
    resume(link, now);
}

void LastPaths::suspend(const Neighbour& link, base::Instant now) {
    paths_.at(link.machine).is_suspended = true;
    gossip_.on_link_down(link.id, now);
    on_gossip_({Event::link_down, link.machine, {}});
}

void LastPaths::resume(const Neighbour& link, base::Instant now) {
    Path& path = paths_.at(link.machine);
    path.is_suspended = false;
    path.needed_at = now;
    path.terms.rules = rules_of(link.machine, path);
    gossip_.on_link_up(
        link.id, link.machine, 1, now,
        {link.max_frame, path.heartbeat_interval, link.certificate.claims.is_ephemeral,
         is_confined(link.certificate.claims)});
    gossip_.set_backup(link.id, path.terms, now);
}

void LastPaths::remove(const Neighbour& link, base::Instant now) {
    if (paths_.erase(link.machine) > 0) {
        gossip_.on_link_down(link.id, now);
        on_gossip_({Event::link_down, link.machine, {}});
    }
}

void LastPaths::on_suspect_changed(const Neighbour& link, base::Instant now) {
    if (const auto found = paths_.find(link.machine);
        found != paths_.end() && !found->second.is_suspended) {
        gossip_.set_link_quality(link.id, 0, link.is_suspect, now);
        on_gossip_({link.is_suspect ? Event::link_suspect : Event::link_quality, link.machine, {}});
    }
}

bool LastPaths::on_machine_changed(const std::string& machine, base::Instant now) {
    const auto view = gossip_.find(machine, gossip::RouteOrder::selected_first);
    Neighbour* next =
        view && view->selected != nullptr ? neighbours_.find(view->selected->link) : nullptr;
    if (next != nullptr && next->kind == LinkKind::direct) {
        next->has_had_routes = true;
    } else if (next != nullptr && view->catalog != nullptr) {
        if (!view->catalog->filters || view->catalog->ephemeral) {
            filtering_.erase(machine);
        } else if (filtering_.size() < filtering_machines_max) {
            filtering_.insert(machine);
        }
    }
    const auto found = paths_.find(machine);
    if (found == paths_.end()) {
        return false;
    }
    Path& path = found->second;
    if (next != nullptr && next->id == path.link) {
        return std::exchange(path.selected_since, std::min(path.selected_since, now)) ==
               base::never;
    }
    path.selected_since = base::never;
    if (next != nullptr) {
        path.next_hop =
            next->kind == LinkKind::direct ? paths_.at(next->machine).next_hop : next->machine;
        path.catalog = view->catalog;
    }
    return false;
}

gossip::AnnounceRules LastPaths::rules_of(const std::string& machine, const Path& path) const {
    const gossip::AnnounceRules* own = gossip_.rules().of(path.next_hop);
    gossip::AnnounceRules rules =
        own != nullptr && path.next_hop != machine ? *own : gossip::AnnounceRules{};
    if (filtering_.size() == filtering_.count(machine)) {
        return rules;
    }
    std::vector<std::string> services;
    if (path.catalog != nullptr) {
        for (const envelope::CatalogService& entry : path.catalog->services) {
            if (rules.allows_service(entry.service.name)) {
                services.push_back(entry.service.name);
            }
        }
    }
    return {.machines = std::vector(rules.allows_machine(machine) ? 1 : 0, machine),
            .services = std::move(services)};
}

base::Instant LastPaths::review(Neighbour& link, base::Instant now) {
    const auto found = paths_.find(link.machine);
    if (found == paths_.end() || found->second.is_suspended) {
        return base::never;
    }
    Path& path = found->second;
    const base::Instant opens_at = path.selected_since != base::never
                                       ? path.selected_since + last_path_open_delay
                                       : base::never;
    gossip::Backup terms{.is_needed = opens_at <= now, .rules = rules_of(link.machine, path)};
    if (terms.is_needed || gossip_.is_announced_back(link.id)) {
        path.needed_at = now;
        terms.is_open = link.has_had_routes = true;
    } else {
        terms.is_open = path.terms.is_open && now - path.needed_at < last_path_close_delay;
    }
    if (terms != path.terms) {
        path.terms = terms;
        gossip_.set_backup(link.id, std::move(terms), now);
        on_gossip_({Event::reconfigure, {}, {}});
    }
    return opens_at > now ? opens_at : base::never;
}

bool LastPaths::is_needed(const std::string& machine) const {
    const auto found = paths_.find(machine);
    return found != paths_.end() && !found->second.is_suspended &&
           (found->second.selected_since != base::never || found->second.terms.is_open);
}

bool LastPaths::may_be_excluded(const std::string& machine) const {
    const auto is_routed = [this](const std::string& other) {
        const gossip::LearnedRoute* route = gossip_.selected(other);
        return route != nullptr && route->cost <= gossip::backup_cost;
    };
    const auto found = paths_.find(machine);
    return found != paths_.end() && found->second.selected_since != base::never &&
           is_routed(found->second.next_hop) && std::ranges::any_of(filtering_, is_routed);
}

}  // namespace jetway::router
