#include "router/discovery/contacts.h"

#include <algorithm>

#include "router/links/revocations.h"

namespace jetway::discovery {

namespace {

using std::chrono::seconds;

constexpr base::Duration probe_interval_min = seconds(1);
constexpr base::Duration probe_interval_max = seconds(60);
constexpr base::Duration rare_probe_interval = std::chrono::minutes(10);
constexpr base::Duration probe_interval_per_rank = std::chrono::milliseconds(500);
// TCP repeats a lost SYN after 1 s, and then less often. A new probe beside it is faster.
constexpr base::Duration probe_overlap_delay = seconds(2);
constexpr unsigned immediate_attempts = 5;  // a router that restarts is back at once
constexpr std::size_t probes_per_call_max = 4;
constexpr std::size_t listed_per_interval = 2;

constexpr std::size_t seed_addresses_max = 64;  // of one name
constexpr std::size_t recent_neighbours_max = 16;
// How long an earlier neighbour is remembered while the mesh reaches it, and while it is missing.
constexpr base::Duration reachable_neighbour_ttl = seconds(30);
constexpr base::Duration missing_neighbour_ttl = std::chrono::hours(24);
// After this time, a missing neighbour is left to come back through a seed or etcd.
constexpr base::Duration fast_search_time = std::chrono::minutes(10);

base::Duration interval_by_rank(const MeshView& mesh, std::string_view key) {
    const auto rank = static_cast<std::int64_t>(rank_on_ring(mesh.self, mesh.members, key));
    return std::clamp(rank * probe_interval_per_rank, probe_interval_min, probe_interval_max);
}

}  // namespace

void Contacts::set_seeds(const std::vector<std::string>& seeds) {
    std::map<std::string, Seed> kept;
    for (const std::string& seed : seeds) {
        kept[seed].addresses = seeds_[seed].addresses;
    }
    seeds_ = std::move(kept);
    update_seed_contacts();
}

void Contacts::update_seed_contacts() {
    std::set<std::string> addresses;
    for (const auto& [name, seed] : seeds_) {
        addresses.insert(seed.addresses.begin(), seed.addresses.end());
    }
    for (Contact& contact : contacts_) {
        contact.is_seed = addresses.erase(contact.machine.address) > 0;
    }
    for (const std::string& address : addresses) {
        contacts_.push_back({.machine = {.name = {}, .address = address}, .is_seed = true});
    }
}

void Contacts::note_neighbour(const KnownMachine& machine, base::Instant now) {
    const auto known = std::find_if(contacts_.begin(), contacts_.end(),
                                    [&](const Contact& one) { return one.machine == machine; });
    if (known != contacts_.end()) {
        known->linked_at = now;
    } else {
        contacts_.push_back({.machine = machine, .linked_at = now, .reached_at = now});
    }
}

void Contacts::forget(const std::function<bool(const std::string&)>& has_left) {
    for (Contact& contact : contacts_) {
        if (contact.linked_at && has_left(contact.machine.name)) {
            contact.linked_at.reset();
        }
    }
}

void Contacts::pause_as_revoked(const std::string& address, base::Instant now) {
    Pause& pause = pauses_[address];
    pause.length = router::next_revoked_pause(pause.length);
    pause.until = now + pause.length;
}

bool Contacts::is_paused(const std::string& address, base::Instant now) const {
    const auto pause = pauses_.find(address);
    return pause != pauses_.end() && now < pause->second.until;
}

std::vector<std::string> Contacts::take_lookups(const MeshView& mesh, base::Instant now) {
    const bool misses_seed = std::any_of(contacts_.begin(), contacts_.end(), [&](const auto& one) {
        return one.is_seed && !mesh.reachable.contains(one.machine.name) && !one.is_own(mesh);
    });
    std::vector<std::string> due;
    for (auto& [name, seed] : seeds_) {
        const bool is_refused = std::ranges::any_of(
            seed.addresses, [&](const std::string& address) { return is_paused(address, now); });
        const bool is_urgent =
            !is_refused && (misses_seed || seed.addresses.empty() || mesh.neighbours.empty());
        const base::Duration interval =
            is_urgent ? interval_by_rank(mesh, name) : probe_interval_max;
        if (!seed.is_resolving && (!seed.looked_up_at || now - *seed.looked_up_at >= interval)) {
            seed.is_resolving = true;
            seed.looked_up_at = now;
            due.push_back(name);
        }
    }
    return due;
}

void Contacts::on_resolved(const std::string& seed, std::vector<std::string> addresses) {
    const auto found = seeds_.find(seed);
    if (found == seeds_.end()) {
        return;
    }
    found->second.is_resolving = false;
    if (!addresses.empty()) {
        addresses.resize(std::min(addresses.size(), seed_addresses_max));
        found->second.addresses = std::move(addresses);
        update_seed_contacts();
    }
}

void Contacts::forget_old(const MeshView& mesh, base::Instant now) {
    std::vector<Contact*> missing;
    for (Contact& contact : contacts_) {
        const bool is_reachable = mesh.reachable.contains(contact.machine.name);
        const base::Duration ttl = is_reachable ? reachable_neighbour_ttl : missing_neighbour_ttl;
        if (contact.linked_at && now - *contact.linked_at >= ttl) {
            contact.linked_at.reset();
        }
        if (contact.linked_at && !is_reachable) {
            missing.push_back(&contact);
        }
    }
    std::stable_sort(missing.begin(), missing.end(), [](const Contact* a, const Contact* b) {
        return a->linked_at > b->linked_at;
    });
    for (std::size_t i = recent_neighbours_max; i < missing.size(); ++i) {
        missing[i]->linked_at.reset();
    }
    std::erase_if(contacts_, [](const Contact& one) { return !one.is_seed && !one.linked_at; });
    std::erase_if(pauses_,
                  [now](const auto& one) { return now - one.second.until >= rare_probe_interval; });
}

bool Contacts::is_named(const std::string& address) const {
    return std::ranges::count(listed_, address, &KnownMachine::address) > 0 ||
           std::ranges::any_of(contacts_, [&](const Contact& one) {
               return one.is_seed && one.machine.address == address;
           });
}

bool Contacts::has_rendezvous(const MeshView& mesh) const {
    return !listed_.empty() ||
           std::any_of(contacts_.begin(), contacts_.end(), [&](const auto& one) {
               return one.is_seed &&
                      (mesh.reachable.contains(one.machine.name) || one.is_own(mesh));
           });
}

bool Contacts::has_seed(const MeshView& mesh) const {
    return has_rendezvous(mesh) || std::ranges::any_of(contacts_, [](const Contact& one) {
               return one.is_seed && one.seems_own;
           });
}

// The time between two probes of a contact that the mesh doesn't reach.
base::Duration Contacts::search_interval(const Contact& contact, const MeshView& mesh,
                                         base::Instant now) const {
    if (contact.linked_at &&
        (now - *contact.linked_at < fast_search_time || !has_rendezvous(mesh))) {
        return probe_interval_min;
    }
    return contact.is_seed && !contact.is_own(mesh)
               ? interval_by_rank(mesh, contact.machine.address)
               : probe_interval_max;
}

bool Contacts::is_due(const Contact& contact, const MeshView& mesh, base::Instant now) const {
    if (contact.is_seed && !contact.probed_at) {
        return true;
    }
    if (mesh.handshaking.contains(contact.machine.address) ||
        is_paused(contact.machine.address, now) ||
        (contact.met_at && now - *contact.met_at < probe_interval_min)) {
        return false;
    }
    const base::Instant probed_at = contact.probed_at.value_or(base::Instant());
    if (mesh.reachable.contains(contact.machine.name)) {
        // Another machine may have taken the seed's address.
        return contact.is_seed &&
               now - probed_at >= (saves_traffic_ ? rare_probe_interval : probe_interval_max);
    }
    if (contact.is_probing && now - probed_at < probe_overlap_delay) {
        return false;
    }
    const base::Duration interval = search_interval(contact, mesh, now);
    return (interval == probe_interval_min && contact.attempts < immediate_attempts) ||
           now - std::max(probed_at, contact.reached_at) >= interval;
}

std::vector<Probe> Contacts::take_probes(const MeshView& mesh, base::Instant now) {
    forget_old(mesh, now);
    std::stable_sort(contacts_.begin(), contacts_.end(),
                     [](const Contact& a, const Contact& b) { return a.probed_at < b.probed_at; });
    std::vector<Probe> probes;
    for (Contact& contact : contacts_) {
        if (mesh.reachable.contains(contact.machine.name)) {
            contact.reached_at = now;
            contact.attempts = 0;
            contact.met_at.reset();
        }
        if (probes.size() < probes_per_call_max && is_due(contact, mesh, now)) {
            contact.probed_at = now;
            contact.is_probing = true;
            ++contact.attempts;
            probes.push_back(
                {contact.machine.address, contact.is_seed ? std::string() : contact.machine.name});
        }
    }
    add_listed(probes, mesh, now);
    return probes;
}

// The missing machines take turns, because some may have ended.
void Contacts::add_listed(std::vector<Probe>& probes, const MeshView& mesh, base::Instant now) {
    if (listed_.empty() || now - listed_probed_at_ < interval_by_rank(mesh, "etcd")) {
        return;
    }
    listed_probed_at_ = now;
    std::vector<KnownMachine> missing = listed_;
    std::erase_if(missing, [&](const auto& one) {
        return mesh.reachable.contains(one.name) || is_paused(one.address, now);
    });
    const std::size_t first = rank_on_ring(mesh.self, missing, "etcd");
    for (std::size_t i = 0; i < std::min(listed_per_interval, missing.size()); ++i) {
        const KnownMachine& next = missing[(first + listed_probes_++) % missing.size()];
        probes.push_back({next.address, next.name});
    }
}

void Contacts::on_probed(const Probe& probe, const std::string& machine, base::Instant now) {
    for (Contact& contact : contacts_) {
        if (contact.machine.address == probe.address) {
            contact.is_probing = false;
            contact.met_at = machine.empty() ? std::nullopt : std::optional(now);
            if (contact.is_seed && !machine.empty()) {
                contact.machine.name = machine;
            }
        }
    }
}

bool Contacts::presume_own(const std::string& address, bool seems_own) {
    for (Contact& contact : contacts_) {
        if (contact.is_seed && contact.machine.address == address) {
            contact.seems_own = seems_own && contact.machine.name.empty();
            return contact.seems_own;
        }
    }
    return false;
}

std::vector<KnownMachine> Contacts::reachable_seeds(const MeshView& mesh) const {
    std::map<std::string, std::string> by_name;
    for (const Contact& contact : contacts_) {
        const auto& [name, address] = contact.machine;
        if (contact.is_seed && name != mesh.self && mesh.reachable.contains(name)) {
            std::string& first = by_name.try_emplace(name, address).first->second;
            first = std::min(first, address);
        }
    }
    std::vector<KnownMachine> seeds;
    seeds.reserve(by_name.size());
    for (const auto& [name, address] : by_name) {
        seeds.push_back({name, address});
    }
    return seeds;
}

}  // namespace jetway::discovery
