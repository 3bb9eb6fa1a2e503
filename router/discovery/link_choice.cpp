#include "router/discovery/link_choice.h"

#include <algorithm>
#include <utility>

namespace jetway::discovery {

namespace {

constexpr base::Duration anchor_delay = std::chrono::seconds(1);
constexpr base::Duration busy_anchor_delay = std::chrono::seconds(10);
constexpr std::size_t anchors_tried_max = 6;
constexpr base::Duration bridge_timeout = std::chrono::seconds(5);
// In this time the other machines bring up their chosen links and anchors, too.
constexpr base::Duration spare_hold_time = std::chrono::seconds(5);
// If a machine vanishes so soon after we dropped its link, that was the cause.
constexpr base::Duration drop_watch_time = std::chrono::seconds(3);
// Neighbours that leave within this time count as leaving together.
constexpr base::Duration departure_window = std::chrono::seconds(3);
constexpr std::size_t indispensable_max = 8;
constexpr base::Duration first_dial_time = std::chrono::seconds(15);
constexpr base::Duration retry_dial_time = std::chrono::seconds(5);
constexpr base::Duration retry_interval_max = std::chrono::minutes(4);

// A link is dialled at first, and then for a moment after 30 s, 1, 2, 4, 8, 12, … minutes.
bool is_between_retries(base::Duration down_for) {
    base::Duration interval = 2 * first_dial_time;
    while (interval < retry_interval_max && 2 * interval <= down_for) {
        interval *= 2;
    }
    return down_for >= first_dial_time && down_for % interval >= retry_dial_time;
}

bool is_member(const std::string& machine, const MeshView& mesh) {
    return std::ranges::binary_search(mesh.members, machine, {}, &KnownMachine::name);
}

// True if the ring tells that machine to dial us. It may rely on our link, and be unable to dial.
bool chooses_us(const std::string& machine, const MeshView& mesh, std::size_t neighbours) {
    const KnownMachine us{.name = mesh.self, .address = {}};
    std::vector<KnownMachine> others = mesh.members;
    if (std::erase_if(others, [&](const KnownMachine& one) { return one.name == machine; }) == 0) {
        return false;  // it has left the ring, for example because it relays nothing now
    }
    others.push_back(us);
    const std::vector<KnownMachine> chosen =
        chosen_neighbours(machine, std::move(others), neighbours);
    return std::find(chosen.begin(), chosen.end(), us) != chosen.end();
}

}  // namespace

bool LinkChoice::add_bridge(const KnownMachine& machine, base::Instant now) {
#ifdef JETWAY_WITHOUT_REJOINING  // a test build with this bug: the simulator must find it
    if (!links_.empty() && now - incomplete_at_ >= spare_hold_time) {
        return false;
    }
#endif
    const Link link{
        .address = machine.address, .up_at = now, .needed_at = now, .is_new_bridge = true};
    return links_.try_emplace(machine.name, link).second;
}

LinkChoice::Link& LinkChoice::need(const KnownMachine& machine, const MeshView& mesh,
                                   base::Instant now) {
    Link& link = links_.try_emplace(machine.name, Link{.up_at = now}).first->second;
    link.needed_at = now;
    if (link.address.empty() || !mesh.neighbours.contains(machine.name)) {
        link.up_at = link.is_paused && link.address != machine.address ? now : link.up_at;
        link.address = machine.address;
    }
    link.is_paused = false;
    return link;
}

void LinkChoice::update(const MeshView& mesh, const std::vector<KnownMachine>& seeds,
                        std::size_t neighbours, base::Instant now) {
    restore_dropped(mesh, now);
    if (is_deserted(mesh, now)) {
        const auto anchor = std::ranges::find_if(
            seeds, [&mesh](const KnownMachine& one) { return is_member(one.name, mesh); });
        if (anchor != seeds.end() && !mesh.neighbours.contains(anchor->name)) {
            add_bridge(*anchor, now);
        }
    }
    bool is_complete = !mesh.chosen.empty();
    needs_anchors_ = mesh.chosen.empty();
    for (const KnownMachine& machine : mesh.chosen) {
        if (mesh.is_growing && !links_.contains(machine.name)) {
            is_complete = false;
            continue;
        }
        // A seed in a cloud may announce a private address. The one that has answered is better.
        const auto seed = std::find_if(seeds.begin(), seeds.end(),
                                       [&](const auto& one) { return one.name == machine.name; });
        Link& link = need(seed != seeds.end() ? *seed : machine, mesh, now);
        if (!mesh.neighbours.contains(machine.name)) {
            is_complete = false;
            const bool is_busy = mesh.handshaking.contains(link.address) &&
                                 mesh.neighbours.size() > mesh.suspects.size();
            needs_anchors_ =
                needs_anchors_ || now - link.up_at >= (is_busy ? busy_anchor_delay : anchor_delay);
            link.is_paused = is_between_retries(now - link.up_at);
        } else if (mesh.suspects.contains(machine.name)) {
            is_complete = false;
            needs_anchors_ = needs_anchors_ || now - link.sound_at >= anchor_delay;
        } else {
            link.sound_at = now;
        }
    }
    if (!is_complete) {
        incomplete_at_ = now;
    }
    if (needs_anchors_ || mesh.keeps_anchor) {
        need_anchors(seeds, mesh, now);
    }
    for (auto link = links_.begin(); link != links_.end();) {
        link = stays(link->first, link->second, mesh, neighbours, now) ? std::next(link)
                                                                       : links_.erase(link);
    }
}

// True if at least half of the neighbours on the ring have just left. The ring is then no guide:
// its next choices are probably leaving too, and that news may not arrive any more.
bool LinkChoice::is_deserted(const MeshView& mesh, base::Instant now) {
    for (auto& [machine, lost_at] : recent_relays_) {
        lost_at = lost_at.value_or(now);
    }
    std::size_t staying = 0;
    for (const std::string& machine : mesh.neighbours) {
        if (is_member(machine, mesh)) {
            recent_relays_[machine].reset();
            ++staying;
        }
    }
    std::erase_if(recent_relays_, [now](const auto& one) {
        return one.second && now - *one.second >= departure_window;
    });
    // A member whose link has ended may only have dropped a spare link.
    const auto left = std::ranges::count_if(recent_relays_, [&](const auto& one) {
        return one.second && (staying == 0 || !is_member(one.first, mesh));
    });
    return left > 1 && std::cmp_greater_equal(left, staying);
}

// A machine that has lost its power keeps its routes for `dead_after`. So an anchor counts only if
// its link works, or has just been dialled.
void LinkChoice::need_anchors(const std::vector<KnownMachine>& seeds, const MeshView& mesh,
                              base::Instant now) {
    std::size_t counted = 0;
    const std::size_t wanted = needs_anchors_ ? anchors_max : 1;
    for (std::size_t i = 0; counted < wanted && i < std::min(anchors_tried_max, seeds.size());
         ++i) {
        const Link& link = need(seeds[i], mesh, now);
        const bool counts = mesh.neighbours.contains(seeds[i].name)
                                ? !mesh.suspects.contains(seeds[i].name)
                                : now - link.up_at < anchor_delay;
        counted += counts ? 1 : 0;
    }
}

bool LinkChoice::stays(const std::string& machine, Link& link, const MeshView& mesh,
                       std::size_t neighbours, base::Instant now) {
    if (!mesh.neighbours.contains(machine)) {
        return link.needed_at == now ||
               (link.is_new_bridge &&
                (now - link.up_at < bridge_timeout || mesh.handshaking.contains(link.address)));
    }
    link.up_at = now;
    if (std::exchange(link.is_new_bridge, false)) {
        link.needed_at = now;
    }
    const bool are_too_many = links_.size() > 2 * neighbours + anchors_max;
    // The envelopes that are under way on a dropped link would be sent again, and could run twice.
    // A suspect link may hold the last route to a machine that has stalled.
    if (now - link.needed_at < spare_hold_time ||
        ((now - incomplete_at_ < spare_hold_time || mesh.busy.contains(machine) ||
          mesh.suspects.contains(machine)) &&
         !are_too_many)) {
        return true;
    }
    const auto known = mesh.incarnations.find(machine);
    const std::uint64_t incarnation = known != mesh.incarnations.end() ? known->second : 0;
    if (confirm_indispensable(machine, incarnation) || chooses_us(machine, mesh, neighbours)) {
        link.needed_at = now;
        return true;
    }
    dropped_.push_back({{machine, link.address}, now, incarnation});
    return false;
}

// If another router has come back, the machine had vanished because of its restart, not of our drop.
bool LinkChoice::confirm_indispensable(const std::string& machine, std::uint64_t incarnation) {
    const auto found = std::ranges::find(indispensable_, machine, &Indispensable::machine);
    if (found == indispensable_.end()) {
        return false;
    }
    if (found->dropped_incarnation.value_or(incarnation) != incarnation) {
        indispensable_.erase(found);
        return false;
    }
    found->dropped_incarnation.reset();
    return true;
}

void LinkChoice::restore_dropped(const MeshView& mesh, base::Instant now) {
    std::erase_if(dropped_, [&](const Dropped& one) {
        // While all our links are suspect, a member isn't reachable. The drop hasn't caused that.
        if (mesh.reachable.contains(one.machine.name) ||
            std::ranges::find(mesh.members, one.machine.name, &KnownMachine::name) !=
                mesh.members.end()) {
            return now - one.at >= drop_watch_time;
        }
        add_bridge(one.machine, now);
        indispensable_.push_front({one.machine.name, one.incarnation});
        return true;
    });
    indispensable_.resize(std::min(indispensable_.size(), indispensable_max));
}

std::vector<KnownMachine> LinkChoice::links() const {
    std::vector<KnownMachine> all;
    all.reserve(links_.size());
    for (const auto& [machine, link] : links_) {
        if (!link.is_paused) {
            all.push_back({machine, link.address});
        }
    }
    return all;
}

}  // namespace jetway::discovery
