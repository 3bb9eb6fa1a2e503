#include "router/discovery/membership.h"

#include <algorithm>
#include <utility>

#include "base/address.h"

namespace jetway::discovery {

namespace {

// When a link goes, routes can be missing for a moment. New links for that would never come to rest.
constexpr base::Duration route_loss_grace = std::chrono::milliseconds(600);
constexpr int pauses_for_a_route = 20;      // more time under overload
constexpr std::size_t small_mesh_max = 64;  // machines; an anchor can afford a link to each
constexpr base::Duration postponed_ttl = std::chrono::seconds(30);
constexpr base::Duration leaf_tick_per_machine = std::chrono::milliseconds(2);
constexpr base::Duration busy_anchor_time = std::chrono::seconds(2);
constexpr base::Duration leaf_tick_max = std::chrono::seconds(1);

bool leads_to(const std::vector<router::ConfiguredLink>& links, std::string_view machine) {
    return std::any_of(links.begin(), links.end(),
                       [machine](const auto& link) { return link.peer == machine; });
}

}  // namespace

void Membership::set_options(Options options) {
    options_ = std::move(options);
    contacts_.set_seeds(options_.seeds);
    mesh_version_.reset();
    for (auto& [name, machine] : machines_) {
        machine.catalog = nullptr;
    }
}

void Membership::set_listed(std::vector<KnownMachine> machines) {
    std::erase_if(machines, [this](const KnownMachine& one) { return !can_dial(one.address); });
    contacts_.set_listed(std::move(machines));
}

void Membership::restore(const std::vector<KnownMachine>& reached, base::Instant now) {
    dialable_.restore(reached, now);
    reached_ = dialable_.stored();
    for (const KnownMachine& machine : reached_) {
        contacts_.note_neighbour(machine, now);
    }
}

bool Membership::can_dial(const std::string& address) const {
    const auto read = base::parse_address(address);
    return read && !read->is_unix_socket() && (!options_.encrypted_only || read->is_encrypted());
}

void Membership::on_resolved(const std::string& seed, std::vector<std::string> addresses) {
    contacts_.on_resolved(seed, std::move(addresses));
}

bool Membership::on_probed(const Probe& probe, const std::string& machine, base::Instant now) {
    contacts_.on_probed(probe, machine, now);
    // Private addresses repeat, so another machine than the expected one may be of another mesh.
    const bool is_expected = probe.expected.empty() ? !machine.empty() : probe.expected == machine;
    if (!is_expected) {
        dialable_.on_failed({probe.expected, probe.address});
    }
    if ((is_expected || dialable_.is_alternative({machine, probe.address})) &&
        mesh_.reachable.contains(machine) && machine != mesh_.self) {
        dialable_.on_reached({machine, probe.address}, now);
    }
    if (!is_expected || mesh_.reachable.contains(machine)) {
        return false;
    }
    return options_.relays ? choice_.add_bridge({machine, probe.address}, now)
                           : leaf_choice_.add_bridge({machine, probe.address}, now);
}

// Returns true if a machine has come, or has another address.
bool Membership::read_gossip(const gossip::Gossip& gossip, base::Instant now) {
    for (auto& [name, machine] : machines_) {
        machine.lost_at = machine.lost_at.value_or(now);
    }
    bool has_changed = false;
    auto next = machines_.begin();  // both are sorted by name
    for (const auto& view : gossip.machines(gossip::RouteOrder::selected_first)) {
        // A direct link can't be made again, so the search for an ordinary link must go on.
        if (!view.routes.empty() &&
            std::ranges::all_of(view.routes, gossip::crosses_backup, &gossip::LearnedRoute::cost)) {
            continue;
        }
        // Discovery skips ephemeral machines, so their starts and stops change no other links.
        if (view.catalog != nullptr && view.catalog->ephemeral && view.machine != mesh_.self) {
            continue;
        }
        const std::size_t known = machines_.size();
        const auto entry = machines_.try_emplace(next, std::string(view.machine));
        next = std::next(entry);
        if (machines_.size() > known) {
            growth_.on_joined(now);
            has_changed = true;
        }
        Machine& machine = entry->second;
        machine.lost_at.reset();
        if (view.catalog == nullptr || view.catalog == machine.catalog) {
            continue;
        }
        machine.catalog = view.catalog;
        const std::vector<std::string>& addresses = view.catalog->addresses;
        const auto found = std::find_if(addresses.begin(), addresses.end(),
                                        [&](const auto& one) { return can_dial(one); });
        // The ring closes around a router that announces its end, before its links go.
        std::string address = found == addresses.end() || view.catalog->stopping ? "" : *found;
        std::vector<std::string> alternatives = addresses;
        std::erase_if(alternatives, [&](const auto& one) {
            return address.empty() || one == address || !can_dial(one);
        });
        has_changed =
            has_changed || address != machine.address || alternatives != machine.alternatives;
        machine.alternatives = std::move(alternatives);
        machine.address = std::move(address);
    }
    return has_changed;
}

void Membership::read_mesh(const router::Router& router, base::Instant now) {
    // Suspect links keep their routes for `dead_after`. If all are, the seeds are probed before that.
    bool is_cut_off = router.neighbours().size() > 0;
    mesh_.self = router.options().machine;
    mesh_.neighbours.clear();
    mesh_.suspects.clear();
    mesh_.busy.clear();
    mesh_.incarnations.clear();
    router.neighbours().for_each([&](const router::Neighbour& one) {
        mesh_.neighbours.insert(one.machine);
        if (choice_.has_link(one.machine)) {
            mesh_.incarnations.emplace(one.machine, one.incarnation);
        }
        if (one.is_suspect) {
            mesh_.suspects.insert(one.machine);
        } else if (one.kept_bytes() > 0) {
            mesh_.busy.insert(one.machine);
        }
        is_cut_off = is_cut_off && one.is_suspect;
    });
    const std::uint64_t version = router.gossip().table_version();
    const std::optional<std::uint64_t> read_version = std::exchange(mesh_version_, version);
    const bool has_news = read_version != version && read_gossip(router.gossip(), now);
    const base::Duration grace =
        route_loss_grace + pauses_for_a_route * router.gossip().overload_pause(now);
    std::size_t gone = 0;
    if (read_version != version || has_lost_machines_) {
        gone = std::erase_if(machines_, [now, grace](const auto& one) {
            return one.second.lost_at && now - *one.second.lost_at >= grace;
        });
        has_lost_machines_ = std::ranges::any_of(
            machines_, [](const auto& one) { return one.second.lost_at.has_value(); });
    }
    const bool was_cut_off = std::exchange(is_cut_off_, is_cut_off);
    if (read_version && !has_news && gone == 0 && !is_cut_off && !was_cut_off) {
        return;
    }
    if (gone > 0 || is_cut_off) {
        mesh_.reachable.clear();
    }
    auto next = mesh_.reachable.begin();
    mesh_.members.clear();
    std::vector<KnownMachine> alternatives;
    for (const auto& [name, machine] : machines_) {
        if (!is_cut_off || name == mesh_.self || mesh_.neighbours.contains(name)) {
            next = std::next(mesh_.reachable.insert(next, name));
        }
        if (name != mesh_.self && !machine.address.empty()) {
            mesh_.members.push_back({name, machine.address});
        }
        for (const std::string& address : machine.alternatives) {
            alternatives.push_back({name, address});
        }
    }
    const auto own = machines_.find(mesh_.self);
    dialable_.set_members(mesh_.members, own != machines_.end() ? own->second.address : "",
                          std::move(alternatives));
    std::vector<KnownMachine> candidates = mesh_.members;
    std::erase_if(candidates,
                  [this](const auto& one) { return leads_to(options_.fixed, one.name); });
    mesh_.chosen = chosen_neighbours(mesh_.self, std::move(candidates), options_.neighbours);
}

// Contacts searches for the anchors when they go missing, and without a seed for all that have answered.
void Membership::follow_dialable(const router::Router& router,
                                 const std::vector<KnownMachine>& anchors, base::Instant now) {
    const router::MeshRecords& records = router.records();
    const bool has_seed = contacts_.has_rendezvous(mesh_);
    const auto has_left = [&](const std::string& machine) {
        if (router.has_moved(machine) && !mesh_.reachable.contains(machine)) {
            return true;
        }
        // Without a roster, a name that gets a new certificate comes back through a seed.
        return records.keeps_members()
                   ? !records.roster().has(machine)
                   : has_seed && !mesh_.reachable.contains(machine) &&
                         records.revocations().revoked_until(machine).has_value();
    };
    dialable_.forget_old(mesh_, has_seed, has_left, now);
    for (std::size_t i = 0; i < std::min(anchors.size(), LinkChoice::anchors_max); ++i) {
        contacts_.note_neighbour(anchors[i], now);
    }
    for (const KnownMachine& machine : reached_) {
        if (!has_seed && !mesh_.reachable.contains(machine.name)) {
            contacts_.note_neighbour(machine, now);
        }
    }
    contacts_.forget([&](const std::string& machine) {
        return !mesh_.reachable.contains(machine) && has_left(machine);
    });
}

void Membership::follow_certificate(const router::PeerCertificate& own) {
    if (own != own_certificate_) {
        own_certificate_ = own;
        contacts_.end_revoked_pauses();
    }
    options_.relays = options_.relays && !own.claims.is_ephemeral && !own.claims.limits;
}

// While the mesh grows fast, only the seeds hold it together. If they end before the chosen links
// are up, the router loses all addresses with its routes. Contacts then searches for those machines.
void Membership::follow_postponed(base::Instant now) {
    if (now - postponed_at_ >= postponed_ttl) {
        postponed_.clear();
    }
    if (!contacts_.has_rendezvous(mesh_)) {
        for (const KnownMachine& machine : std::exchange(postponed_, {})) {
            contacts_.note_neighbour(machine, now);
        }
    } else if (mesh_.is_growing && options_.relays) {
        postponed_ = mesh_.chosen;
        postponed_at_ = now;
    }
}

// True if the best anchor probably can't dial this machine. Two private networks may well be routed,
// and a large mesh can't afford the doubt.
bool Membership::is_behind_nat() const {
    using Scope = Dialable::Scope;
    const auto own = machines_.find(mesh_.self);
    if (anchors_.empty() || own == machines_.end() || own->second.address.empty()) {
        return !anchors_.empty();
    }
    const Scope anchor = dialable_.scope_of(anchors_.front().address);
    return dialable_.scope_of(own->second.address) != Scope::everywhere &&
           (anchor == Scope::everywhere ||
            (anchor == Scope::other_network && machines_.size() <= small_mesh_max));
}

bool Membership::keeps_anchor() const {
    const auto own = machines_.find(mesh_.self);
    const bool has_services = own != machines_.end() && own->second.catalog != nullptr &&
                              !own->second.catalog->services.empty();
    return (has_services || machines_.size() <= small_mesh_max) && is_behind_nat();
}

// Only the end that has dialled can replace a connection. One link is enough to watch: the one to
// the best anchor.
std::string Membership::choose_watched(const router::Router& router, bool needs_anchors) const {
    std::set<std::string> dialled;
    router.neighbours().for_each([&dialled](const router::Neighbour& one) {
        if (one.dialled_by_us) {
            dialled.insert(one.machine);
        }
    });
    if (needs_anchors || dialled.size() == mesh_.neighbours.size() || is_behind_nat()) {
        for (const KnownMachine& anchor : anchors_) {
            if (dialled.contains(anchor.name) && !mesh_.suspects.contains(anchor.name)) {
                return anchor.name;
            }
        }
    }
    return mesh_.suspects.contains(watched_) ? watched_ : std::string();
}

Membership::Effects Membership::update(const router::Router& router, base::Instant now,
                                       std::set<std::string> handshaking) {
    // When many routers stop together, their new links would only delay those of the others.
    if (router.is_stopping() && router.is_quiet({}, now)) {
        return {};
    }
    follow_certificate(router.records().own_certificate());
    read_mesh(router, now);
    mesh_.is_growing = growth_.is_fast(now) && mesh_.neighbours.size() > mesh_.suspects.size();
    follow_postponed(now);
    mesh_.handshaking = std::move(handshaking);
    for (const KnownMachine& machine : links_) {
        if (router.awaits_hello(machine.name)) {
            mesh_.handshaking.insert(machine.address);
        }
    }
    handshaking_since_ =
        mesh_.handshaking.empty() ? std::nullopt : std::optional(handshaking_since_.value_or(now));
    const std::vector<KnownMachine> seeds = contacts_.reachable_seeds(mesh_);
    anchors_ = dialable_.anchors(seeds);
    follow_dialable(router, {anchors_.begin() + std::ssize(seeds), anchors_.end()}, now);
    contacts_.set_saves_traffic(router.options().terminal.idle_interval > base::Duration{});
    if (options_.relays) {
        mesh_.keeps_anchor = keeps_anchor();
        choice_.update(mesh_, anchors_, options_.neighbours, now);
    } else {
        leaf_choice_.update(mesh_, anchors_, contacts_.has_rendezvous(mesh_), now);
    }
    const bool needs_anchors =
        options_.relays ? choice_.needs_anchors() : leaf_choice_.needs_anchors();
    std::vector<KnownMachine> links = options_.relays ? choice_.links() : leaf_choice_.links();
    std::erase_if(links, [this](const KnownMachine& one) {
        return leads_to(options_.fixed, one.name) || !can_dial(one.address);
    });
    links_.swap(links);
    const bool reached_changed = note_links(router, now);
    const std::string watched = std::exchange(watched_, choose_watched(router, needs_anchors));
    Effects effects{.lookups = contacts_.take_lookups(mesh_, now),
                    .probes = contacts_.take_probes(mesh_, now),
                    .links_changed = links != links_ || watched != watched_};
    for (Probe& probe : dialable_.take_probes(mesh_, seeds, needs_anchors, now)) {
        effects.probes.push_back(std::move(probe));
    }
    effects.reached_changed = reached_changed;
    return effects;
}

// An update reads all machines. A machine that relays nothing has little to decide while both of its
// links work, or while it waits in the queue of a busy anchor.
base::Duration Membership::next_tick(const router::Router& router, base::Instant now) const {
    if (!options_.relays && mesh_.suspects.empty() && handshaking_since_ &&
        now - *handshaking_since_ >= busy_anchor_time) {
        return leaf_tick_max;
    }
    const auto machines = static_cast<std::int64_t>(router.gossip().known_machines());
    const bool is_anchored = !options_.relays && !leaf_choice_.needs_anchors();
    return (is_anchored ? std::clamp(machines * leaf_tick_per_machine, tick, leaf_tick_max)
                        : tick) +
           router.gossip().overload_pause(now);
}

bool Membership::note_links(const router::Router& router, base::Instant now) {
    for (const KnownMachine& machine : links_) {
        const router::Neighbour* neighbour = router.neighbours().to(machine.name);
        if (neighbour == nullptr) {
            continue;
        }
        contacts_.note_neighbour(machine, now);
        // A machine behind NAT may be a neighbour because it has dialled us.
        const router::Connection* carrier = router.connections().find(neighbour->terminal);
        if (carrier != nullptr && carrier->arrival.by == router::Entry::dialled) {
            dialable_.on_reached(machine, now);
        }
    }
    const std::vector<KnownMachine> before = std::exchange(reached_, dialable_.stored());
    return before != reached_;
}

std::vector<router::ConfiguredLink> Membership::all_links(
    std::vector<router::ConfiguredLink> fixed) const {
    for (const KnownMachine& machine : links_) {
        if (!leads_to(fixed, machine.name)) {
            fixed.push_back({.name = "to-" + machine.name,
                             .peer = machine.name,
                             .address = machine.address,
                             .is_remembered = !contacts_.is_named(machine.address)});
        }
    }
    for (router::ConfiguredLink& link : fixed) {
        link.is_watched = link.peer == watched_;
    }
    return fixed;
}

}  // namespace jetway::discovery
