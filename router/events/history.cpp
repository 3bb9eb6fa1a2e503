#include "router/events/history.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "router/table/catalog_changes.h"

namespace jetway::router {

namespace {

constexpr std::array<std::string_view, event_count> event_names{
    "start",        "link-up",      "announcement", "link-down", "attach",
    "detach",       "reconfigure",  "deadline",     "drain",     "probe",
    "registration", "link-suspect", "link-quality"};
constexpr std::size_t longest_code = 64;  // bytes; peers choose the closing codes of links

// The position of the service, or where it would be inserted.
template <typename Services>
auto place(Services& services, std::string_view name) {
    return std::lower_bound(
        services.begin(), services.end(), name,
        [](const auto& one, std::string_view text) { return one.first.text() < text; });
}

// Adds an instance with that health to the state of its service.
ServiceState sum(const std::optional<ServiceState>& others, envelope::Health health) {
    const std::uint32_t up = (others ? others->up : 0) + (health == envelope::Health::up ? 1U : 0U);
    return {up > 0 ? envelope::Health::up : others ? others->health : health, up};
}

}  // namespace

std::string_view event_name(Event event) {
    return event_names[static_cast<std::size_t>(event)];
}

std::optional<Way> History::StoredWay::view() const {
    if (!neighbour) {
        return std::nullopt;
    }
    return Way{neighbour.text(), terminal.text(), cost, hops};
}

// --- Recording

void History::note(std::string_view machine, const std::optional<Way>& way,
                   const std::shared_ptr<const envelope::Catalog>& catalog, const Cause& cause,
                   base::Instant now) {
    auto found = states_.find(machine);
    if (most_ == 0 || (found == states_.end() && !way && catalog == nullptr)) {
        return;
    }
    if (found == states_.end()) {
        found = states_.try_emplace(std::string(machine)).first;
    }
    State& state = found->second;
    if (catalog != nullptr && way) {
        state.is_ephemeral = catalog->ephemeral;
    }
    // The services of a new machine are recorded before its route. Those of a lost machine are
    // removed after its route. So the history shows which services each change of a route concerns.
    if (!state.way.neighbour) {
        set_services(machine, state, catalog, cause, now);
    }
    set_way(machine, state, way, cause, now);
    set_services(machine, state, catalog, cause, now);
    if (!way && catalog == nullptr) {
        states_.erase(found);
    }
}

void History::set_way(std::string_view machine, State& state, const std::optional<Way>& way,
                      const Cause& cause, base::Instant now) {
    if (state.way.view() == way) {
        return;
    }
    StoredWay fresh = store(way);
    Entry& entry = record(machine, cause, now);
    entry.way_before = std::exchange(state.way, fresh);
    entry.way_after = std::move(fresh);
}

void History::set_services(std::string_view machine, State& state,
                           const std::shared_ptr<const envelope::Catalog>& catalog,
                           const Cause& cause, base::Instant now) {
    if (state.catalog == catalog) {
        return;
    }
    const std::shared_ptr<const envelope::Catalog> before = std::exchange(state.catalog, catalog);
    const std::vector<ChangedEntry> changed = changed_entries(before.get(), catalog.get());
    if (changed.empty()) {
        return;
    }
    // A few names are changed in place, and many are merged into a new list.
    const bool are_few = changed.size() <= 16 || changed.front().service == changed.back().service;
    Services old = are_few ? Services() : std::exchange(state.services, {});
    if (!are_few) {
        state.services.reserve(old.size() + changed.size());
    }
    auto same = old.begin();
    for (auto entry = changed.begin(); entry != changed.end();) {
        const std::string_view service = entry->service;
        // A catalog has an entry for each instance; here each service is listed once.
        std::optional<ServiceState> is;
        for (; entry != changed.end() && entry->service == service; ++entry) {
            if (entry->now != nullptr) {
                is = sum(is, entry->now->health);
            }
        }
        if (are_few) {
            note_service(machine, service, is, cause, now);
            continue;
        }
        while (same != old.end() && same->first.text() < service) {
            state.services.push_back(std::move(*same++));
        }
        const bool known = same != old.end() && same->first.text() == service;
        const std::optional<ServiceState> was =
            known ? std::optional<ServiceState>(same->second) : std::nullopt;
        const Name name = known ? std::move(same++->first) : names_.name(service);
        if (is) {
            state.services.emplace_back(name, *is);
        }
        if (is != was) {
            record_service(machine, name, was, is, cause, now);
        }
    }
    std::move(same, old.end(), std::back_inserter(state.services));
    if (state.services.capacity() > 2 * state.services.size()) {
        state.services.shrink_to_fit();
    }
}

void History::note_service(std::string_view machine, std::string_view service,
                           std::optional<ServiceState> now_is, const Cause& cause,
                           base::Instant now) {
    if (most_ == 0) {
        return;
    }
    State& state = states_[std::string(machine)];
    const auto at = place(state.services, service);
    const bool known = at != state.services.end() && at->first.text() == service;
    const std::optional<ServiceState> before =
        known ? std::optional<ServiceState>(at->second) : std::nullopt;
    if (before == now_is) {
        return;
    }
    const Name name = known ? at->first : names_.name(service);
    if (!now_is) {
        state.services.erase(at);
    } else if (known) {
        at->second = *now_is;
    } else {
        state.services.emplace(at, name, *now_is);
    }
    record_service(machine, name, before, now_is, cause, now);
}

// --- Storing

History::StoredWay History::store(const std::optional<Way>& way) {
    if (!way) {
        return {};
    }
    return {names_.name(way->neighbour), names_.name(way->terminal), way->cost, way->hops};
}

// It drops many at once, because it moves all other entries.
void History::drop_old_ephemeral() {
    std::erase_if(entries_, [this](const Entry& entry) {
        const bool is_dropped = entry.is_ephemeral && ephemeral_count_ > ephemeral_max * 3 / 4;
        if (is_dropped) {
            --ephemeral_count_;
            ephemeral_reach_ = entry.at;
        }
        return is_dropped;
    });
}

History::Entry& History::record(std::string_view machine, const Cause& cause, base::Instant now) {
    if (ephemeral_count_ >= ephemeral_max) {
        drop_old_ephemeral();
    }
    while (entries_.size() >= most_) {
        ephemeral_count_ -= entries_.front().is_ephemeral ? 1U : 0U;
        reach_ = entries_.front().at;
        entries_.pop_front();
    }
    ++recorded_;
    ++recorded_by_[static_cast<std::size_t>(cause.event)];
    Entry& entry = entries_.emplace_back();
    entry.number = recorded_;
    entry.is_ephemeral = states_.find(machine)->second.is_ephemeral;
    ephemeral_count_ += entry.is_ephemeral ? 1U : 0U;
    entry.at = now;
    entry.machine = names_.name(machine);
    entry.event = cause.event;
    entry.cause_of = names_.name(cause.of);
    entry.cause_code = names_.name(cause.code.substr(0, longest_code));
    return entry;
}

void History::record_service(std::string_view machine, const Name& service,
                             std::optional<ServiceState> before, std::optional<ServiceState> after,
                             const Cause& cause, base::Instant now) {
    Entry& entry = record(machine, cause, now);
    entry.service = service;
    entry.service_before = before;
    entry.service_after = after;
}

// --- Reading

Change History::view(const Entry& entry) {
    return {.number = entry.number,
            .at = entry.at,
            .machine = entry.machine.text(),
            .service = entry.service.text(),
            .way_before = entry.way_before.view(),
            .way_after = entry.way_after.view(),
            .service_before = entry.service_before,
            .service_after = entry.service_after,
            .cause = {entry.event, entry.cause_of.text(), entry.cause_code.text()}};
}

// The machines that list the service now.
std::set<std::string_view> History::listing(std::string_view service) const {
    std::set<std::string_view> machines;
    for (const auto& [name, state] : states_) {
        const auto at = place(state.services, service);
        if (at != state.services.end() && at->first.text() == service) {
            machines.insert(name);
        }
    }
    return machines;
}

History::Answer History::changes(const Query& query) const {
    Answer answer;
    std::set<std::string_view> listing_it;
    if (!query.of.empty()) {
        listing_it = listing(query.of);
    }
    for (auto entry = entries_.rbegin(); entry != entries_.rend(); ++entry) {
        const std::string_view machine = entry->machine.text();
        const bool its_own = entry->service && entry->service.text() == query.of;
        const bool concerned = query.of.empty() || machine == query.of || its_own ||
                               (!entry->service && listing_it.contains(machine));
        if (its_own && entry->service_before) {
            listing_it.insert(machine);
        } else if (its_own) {
            listing_it.erase(machine);
        }
        if (!concerned || (query.before != 0 && entry->number >= query.before)) {
            continue;
        }
        if (answer.changes.size() == query.limit) {
            answer.more = true;
            break;
        }
        answer.changes.push_back(view(*entry));
    }
    return answer;
}

std::vector<History::Machine> History::table_at(base::Instant at) const {
    std::vector<Machine> table;
    if (at < reach_) {
        return table;
    }
    // The routes and services as they were before the changes since then. The oldest change of each
    // one counts.
    struct Replaced {
        bool is_ephemeral = false;
        const StoredWay* way = nullptr;
        std::map<std::string_view, std::optional<ServiceState>> services;
    };
    std::map<std::string_view, Replaced> machines;
    for (const auto& [name, state] : states_) {
        machines[name].is_ephemeral = state.is_ephemeral;
    }
    for (auto entry = entries_.rbegin(); entry != entries_.rend() && entry->at > at; ++entry) {
        Replaced& replaced = machines[entry->machine.text()];
        replaced.is_ephemeral |= entry->is_ephemeral;
        if (entry->service) {
            replaced.services[entry->service.text()] = entry->service_before;
        } else {
            replaced.way = &entry->way_before;
        }
    }
    std::erase_if(machines, [&](const auto& one) {
        return one.second.is_ephemeral && at < ephemeral_reach_;
    });
    const State nothing;
    for (const auto& [name, replaced] : machines) {
        const auto found = states_.find(name);
        const State& state = found != states_.end() ? found->second : nothing;
        Machine machine{
            std::string(name), (replaced.way != nullptr ? *replaced.way : state.way).view(), {}};
        auto old = replaced.services.begin();
        const auto add_old = [&] {
            if (old->second) {
                machine.services.emplace_back(old->first, *old->second);
            }
            ++old;
        };
        for (const auto& [service, is] : state.services) {
            while (old != replaced.services.end() && old->first < service.text()) {
                add_old();
            }
            if (old != replaced.services.end() && old->first == service.text()) {
                add_old();
            } else {
                machine.services.emplace_back(service.text(), is);
            }
        }
        while (old != replaced.services.end()) {
            add_old();
        }
        if (machine.way || !machine.services.empty()) {
            table.push_back(std::move(machine));
        }
    }
    return table;
}

}  // namespace jetway::router
