#include "router/table/returning.h"

#include <algorithm>

namespace jetway::router {

void Returning::note_changes(const RouteTable& table, const gossip::Gossip& gossip,
                             base::Instant now) {
    seen_version_ = gossip.selected_version();
    if (!links_change_ && !watches(now)) {
        return;
    }
    for (const std::string& name : table.changed()) {
        const MachineEntry* before = table.machine(name);
        if (before != nullptr && before->self) {
            continue;
        }
        const auto after = gossip.find(name);
        const bool is_lost = before != nullptr && before->reachable() &&
                             before->catalog != nullptr && (!after || after->selected == nullptr);
        if (!watches(now)) {
            if (is_lost) {
                note(*before->catalog, now, relink_timeout);
            }
        } else if (after && after->catalog != nullptr && after->catalog->stopping) {
            if (is_lost || before == nullptr || before->catalog != after->catalog) {
                note(*after->catalog, now);
            }
        } else if (is_lost) {
            note(*before->catalog, now);
        }
    }
}

void Returning::note_all(const RouteTable& table, const gossip::Gossip& gossip, base::Instant now) {
    for (const gossip::Gossip::MachineView& one : gossip.machines()) {
        if (one.catalog != nullptr) {
            note(*one.catalog, now);
        }
    }
    names_.erase("@" + table.self().name);
}

void Returning::note(const envelope::Catalog& catalog, base::Instant now, base::Duration timeout) {
    note("@" + catalog.machine_id, now, timeout);
    for (const envelope::CatalogService& entry : catalog.services) {
        if (entry.health != envelope::Health::detached) {
            note(entry.service.name, now, timeout);
            for (const std::string& capability : entry.service.capabilities) {
                note("?" + capability, now, timeout);
            }
        }
    }
}

void Returning::note(const std::string& name, base::Instant now, base::Duration timeout) {
    if (now >= next_sweep_) {
        next_sweep_ = now + std::chrono::seconds(1);
        std::erase_if(names_, [now](const auto& one) { return one.second <= now; });
    }
    if (names_.size() < most || names_.contains(name)) {
        base::Instant& until = names_[name];
        until = std::max(until, now + timeout);
    }
}

base::Instant Returning::until(const envelope::Address& destination) const {
    // Whoever asks a router wants to know how things are now.
    if (names_.empty() || destination.everywhere() || destination.service == "router") {
        return base::Instant::min();
    }
    return std::max(until(destination.service), until("@" + std::string(destination.machine)));
}

base::Instant Returning::until(std::string_view name) const {
    const auto found = names_.find(name);
    return found != names_.end() ? found->second : base::Instant::min();
}

std::vector<std::string> Returning::names(base::Instant now) const {
    std::vector<std::string> names;
    for (const auto& [name, until] : names_) {
        if (until > now) {
            names.push_back(name);
        }
    }
    return names;
}

}  // namespace jetway::router
