#include "router/discovery/leaf_choice.h"

#include <algorithm>

namespace jetway::discovery {

namespace {

constexpr base::Duration leaf_dial_time = std::chrono::seconds(4);
constexpr base::Duration leaf_outage_time = std::chrono::seconds(2);
constexpr base::Duration leaf_bridge_ttl = std::chrono::seconds(10);
constexpr base::Duration leaf_leave_interval = std::chrono::seconds(30);
constexpr base::Duration leaf_drop_memory = std::chrono::minutes(10);

}  // namespace

bool LeafChoice::has(const std::string& machine) const {
    return std::ranges::any_of(links_,
                               [&](const Link& one) { return one.machine.name == machine; });
}

bool LeafChoice::add_bridge(const KnownMachine& machine, base::Instant now) {
    std::erase_if(bridges_, [&](const Bridge& one) { return one.machine.name == machine.name; });
    bridges_.push_back({machine, now + leaf_bridge_ttl});
    for (Link& link : links_) {
        if (link.machine.name == machine.name) {
            link = {machine, now + leaf_dial_time};
        }
    }
    return !has(machine.name);
}

void LeafChoice::update(const MeshView& mesh, std::vector<KnownMachine> anchors, bool has_seed,
                        base::Instant now) {
    std::erase_if(bridges_, [&](const Bridge& one) {
        return one.until <= now || mesh.reachable.contains(one.machine.name);
    });
    std::erase_if(dropped_at_,
                  [now](const auto& one) { return now - one.second > leaf_drop_memory; });
    std::vector<KnownMachine> spare;
    spare.reserve(bridges_.size() + anchors.size());
    for (const Bridge& bridge : bridges_) {
        spare.push_back(bridge.machine);
    }
    std::ranges::move(anchors, std::back_inserter(spare));
    std::erase_if(spare, [this](const KnownMachine& one) { return has(one.name); });
    std::ranges::stable_sort(spare, {}, [this](const KnownMachine& one) {
        const auto dropped = dropped_at_.find(one.name);
        return dropped != dropped_at_.end() ? dropped->second : base::Instant::min();
    });

    needs_anchors_ = links_.size() < links_max;
    for (Link& link : links_) {
        if (mesh.neighbours.contains(link.machine.name) &&
            !mesh.suspects.contains(link.machine.name)) {
            link.fails_at = now + leaf_outage_time;
        } else {
            needs_anchors_ = true;
        }
    }
    // Both links may lead into a partition without a seed.
    if (!has_seed && !needs_anchors_ && !bridges_.empty() && now >= may_leave_at_) {
        may_leave_at_ = now + leaf_leave_interval;
        links_.back() = {bridges_.back().machine, now + leaf_dial_time};
    }
    for (const KnownMachine& machine : spare) {
        if (has(machine.name)) {
            continue;
        }
        const auto failed =
            std::ranges::find_if(links_, [now](const Link& one) { return one.fails_at <= now; });
        if (links_.size() < links_max) {
            links_.push_back({machine, now + leaf_dial_time});
        } else if (failed != links_.end()) {
            dropped_at_[failed->machine.name] = now;
            replaced_.push_back(*failed);
            *failed = {machine, now + leaf_dial_time};
        }
    }
    for (Link& link : replaced_) {
        if (mesh.suspects.contains(link.machine.name) || needs_anchors_) {
            link.fails_at = now + leaf_outage_time;
        }
    }
    std::erase_if(replaced_, [&](const Link& one) {
        const std::string& name = one.machine.name;
        const base::Duration grace = mesh.busy.contains(name) ? leaf_bridge_ttl : base::Duration{};
        return has(name) || !mesh.neighbours.contains(name) || one.fails_at + grace <= now;
    });
    // Contacts goes on searching for a machine that is gone. One that is only busy keeps its link.
    std::erase_if(links_, [&](const Link& one) {
        return one.fails_at + leaf_bridge_ttl <= now &&
               !mesh.neighbours.contains(one.machine.name) &&
               !mesh.handshaking.contains(one.machine.address);
    });
}

std::vector<KnownMachine> LeafChoice::links() const {
    std::vector<KnownMachine> all;
    std::ranges::transform(links_, std::back_inserter(all), &Link::machine);
    std::ranges::transform(replaced_, std::back_inserter(all), &Link::machine);
    std::ranges::sort(all, {}, &KnownMachine::name);
    return all;
}

}  // namespace jetway::discovery
