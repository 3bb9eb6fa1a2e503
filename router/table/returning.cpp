#include "router/table/returning.h"

#include <algorithm>

namespace jetway::router {

namespace {
constexpr base::Duration route_spread_timeout = std::chrono::seconds(3);
constexpr base::Duration reroute_timeout = std::chrono::seconds(6);
// A call outlasts a stall of this length, whether or not the stalled route is still selected.
constexpr base::Duration stalled_route_timeout = std::chrono::seconds(10);
constexpr base::Duration fast_round_trip_max = std::chrono::milliseconds(50);
constexpr base::Duration slow_link_delay_max = std::chrono::seconds(5);
constexpr std::size_t quick_relink_machines_max = 32;
// A router that has just started expects every destination, until shortly after its first route.
constexpr std::string_view every_name = "*";
constexpr base::Duration first_routes_timeout = std::chrono::milliseconds(500);

base::Duration recovery_timeout_of(const gossip::Gossip::MachineView& lost) {
    const auto is_stalled = [](const gossip::LearnedRoute& route) {
        return route.cost != envelope::infinity && gossip::is_suspect(route.cost);
    };
    return std::ranges::any_of(lost.routes, is_stalled) ? stalled_route_timeout : reroute_timeout;
}

// A route to a failed machine becomes suspect before it goes, so a sound one has gone with a spare
// link. A large mesh drops many of those together, and then needs seconds for its new routes.
base::Duration relink_timeout_of(const MachineEntry& lost, const gossip::Gossip& gossip) {
    return lost.is_sound() && gossip.known_machines() >= quick_relink_machines_max
               ? reroute_timeout
               : Returning::relink_timeout;
}
}  // namespace

// Across a slow link, a router needs many round trips to empty its queues, and then to link again.
void Returning::on_stop_heard(base::Instant now, base::Duration round_trip) {
    watches_until_ = now + patience;
    slow_link_delay_ = std::clamp(30 * (round_trip - fast_round_trip_max), {}, slow_link_delay_max);
}

// A new route takes a request and an announcement across each link, and perhaps a new link.
void Returning::on_route_lost(base::Duration round_trip) {
    slow_route_delay_ = std::clamp(30 * (round_trip - 2 * fast_round_trip_max), {},
                                   reroute_timeout - relink_timeout);
}

void Returning::note_changes(const RouteTable& table, const gossip::Gossip& gossip,
                             base::Instant now) {
    seen_version_ = gossip.selected_version();
    if (!links_change_ && !watches(now)) {
        return;
    }
    bool has_returner = false;
    for (const std::string& name : table.changed()) {
        const MachineEntry* before = table.machine(name);
        if ((before != nullptr && before->self) || machines_.ended_at(name) != base::never) {
            continue;
        }
        const auto after = gossip.find(name, gossip::RouteOrder::selected_first);
        if (after && after->selected != nullptr && until(every_name) > now + first_routes_timeout) {
            names_[std::string(every_name)] = now + first_routes_timeout;
        }
        const bool is_lost = before != nullptr && before->reachable() &&
                             before->catalog != nullptr && (!after || after->selected == nullptr);
        if (is_lost && before->stopping) {
            renew_all(now);
        }
        // Across slow links, the routes behind a restarted relay follow its own by seconds.
        if ((before == nullptr || !before->reachable()) && after && after->selected != nullptr &&
            after_restart(name) > now && !std::exchange(has_returner, true)) {
            renew_all(now, route_spread_timeout);
        }
        if (!watches(now)) {
            if (is_lost) {
                // After a detour, the neighbours' routes count only when the machine has answered.
                // So a machine that has stalled a moment ago gets the time to recover.
                const bool is_stalled = after && before->cost > gossip::backup_cost;
                const base::Instant since = machines_.unreachable_since({}, name).value_or(now);
                note(*before->catalog, now,
                     is_stalled
                         ? std::max(relink_timeout, since + recovery_timeout_of(*after) - now)
                         : std::max(relink_timeout_of(*before, gossip),
                                    relink_timeout + slow_route_delay_));
            }
        } else if (after && after->catalog != nullptr && after->catalog->stopping &&
                   !after->catalog->ephemeral) {
            if (is_lost || before == nullptr || before->catalog != after->catalog) {
                note(*after->catalog, now);
            }
        } else if (is_lost) {
            note(*before->catalog, now);
        }
    }
}

// A router cuts other machines off a while before it ends, but its time counts from its end.
void Returning::renew_all(base::Instant now, base::Duration timeout) {
    timeout += timeout == patience ? slow_link_delay_ : base::Duration{};
    for (const std::string& machine : machines_.expected(now)) {
        machines_.expect(machine, now + timeout, now);
    }
    for (Names* names : {&names_, &listeners_}) {
        for (auto& [name, until] : *names) {
            until = until > now && name != every_name ? std::max(until, now + timeout) : until;
        }
    }
}

void Returning::note_all(const RouteTable& table, const gossip::Gossip& gossip, base::Instant now) {
    for (const gossip::Gossip::MachineView& one : gossip.machines()) {
        if (one.catalog != nullptr) {
            one.machine == table.self().name ? note_services(*one.catalog, now, patience)
                                             : note(*one.catalog, now);
        }
    }
}

void Returning::note(const envelope::Catalog& catalog, base::Instant now, base::Duration timeout) {
    note("@" + catalog.machine_id, now, timeout);
    note_services(catalog, now, timeout);
}

void Returning::note_services(const envelope::Catalog& catalog, base::Instant now,
                              base::Duration timeout) {
    for (const envelope::CatalogService& entry : catalog.services) {
        if (entry.health != envelope::Health::detached) {
            note(entry.service.name, now, timeout);
            if (entry.address.empty() && (entry.health != envelope::Health::draining ||
                                          entry.reason == envelope::reason_router_stops)) {
                note(envelope::make_address(entry.service.name, catalog.machine_id), now, timeout);
            }
            for (const std::string& capability : entry.service.capabilities) {
                note("?" + capability, now, timeout);
            }
        }
    }
}

void Returning::note(const std::string& name, base::Instant now, base::Duration timeout) {
    if (now >= next_sweep_) {
        next_sweep_ = now + std::chrono::seconds(1);
        for (Names* names : {&names_, &listeners_}) {
            std::erase_if(*names, [now](const auto& one) { return one.second <= now; });
        }
    }
    if (name == every_name) {
        timeout = relink_timeout;
    } else if (timeout == patience) {
        timeout += slow_link_delay_;
        restart_ends_ = now + timeout;
    }
    if (name.starts_with('@')) {
        return machines_.expect(name.substr(1), now + timeout, now);
    }
    const bool is_listener = name.find('@', 1) != std::string::npos;
    Names& names = is_listener ? listeners_ : names_;
    if (names.size() < (is_listener ? listeners_max : most) || names.contains(name)) {
        base::Instant& until = names[name];
        until = std::max(until, now + timeout);
    }
}

base::Instant Returning::until(const envelope::Address& destination, std::string_view pin) const {
    // Whoever asks a router wants to know how things are now.
    if (destination.service == "router") {
        return base::Instant::min();
    }
    if (destination.everywhere()) {
        const auto found = listeners_.find(envelope::make_address(destination.service, pin));
        return std::max(found != listeners_.end() ? found->second : base::Instant::min(),
                        machines_.expected_until(pin));
    }
    return std::max({until(destination.service), until(every_name),
                     machines_.expected_until(destination.machine)});
}

base::Instant Returning::until(std::string_view name) const {
    const auto found = names_.find(name);
    return found != names_.end() ? found->second : base::Instant::min();
}

std::vector<std::string> Returning::names(base::Instant now) const {
    std::vector<std::string> names;
    for (const std::string& machine : machines_.expected(now)) {
        names.push_back("@" + machine);
    }
    for (const Names* all : {&names_, &listeners_}) {
        for (const auto& [name, until] : *all) {
            if (until > now) {
                names.push_back(name);
            }
        }
    }
    return names;
}

std::vector<std::string_view> Returning::machines_of(std::string_view service,
                                                     base::Instant now) const {
    std::vector<std::string_view> machines;
    const std::string prefix = std::string(service) + "@";
    for (auto one = listeners_.lower_bound(prefix);
         one != listeners_.end() && one->first.starts_with(prefix); ++one) {
        if (one->second > now) {
            machines.push_back(std::string_view(one->first).substr(prefix.size()));
        }
    }
    return machines;
}

void Returning::forget_instance(std::string_view service, std::uint64_t client) {
    const auto found = instances_.find(service);
    if (found != instances_.end() && found->second.erase(client) > 0 && found->second.empty()) {
        instances_.erase(found);
    }
}

std::vector<std::pair<std::uint64_t, base::Instant>> Returning::instances_of(
    std::string_view service, base::Instant now) const {
    std::vector<std::pair<std::uint64_t, base::Instant>> clients;
    if (const auto found = instances_.find(service); found != instances_.end()) {
        std::ranges::copy_if(found->second, std::back_inserter(clients),
                             [now](const auto& one) { return one.second > now; });
    }
    return clients;
}

}  // namespace jetway::router
