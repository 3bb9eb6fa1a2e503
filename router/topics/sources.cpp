#include "router/table/catalog_changes.h"
#include "router/topics/filter.h"
#include "router/topics/remote_sequence.h"

namespace jetway::router::topics {

namespace {

constexpr std::size_t equal_sequences_max = 16;

}  // namespace

const envelope::Catalog* Sources::catalog_of(std::string_view machine) const {
    const auto view = context_.gossip.find(machine, gossip::RouteOrder::selected_first);
    return view ? view->catalog.get() : nullptr;
}

void Sources::on_machine_changed(const std::string& machine, const envelope::Catalog* catalog) {
    if (machine == context_.options.machine) {
        return;
    }
    Known now;
    if (catalog != nullptr) {
        const gossip::LearnedRoute* route = context_.gossip.selected(machine);
        now = {catalog->topics,
               {route != nullptr ? route->link : 0,
                route != nullptr ? route->cost : envelope::infinity, catalog->incarnation,
                catalog->stopping}};
    }
    Known& known = known_[machine];
    for (const ChangedEntry& entry : changed_entries(known.names, now.names)) {
        if (entry.now == nullptr) {
            listings_.erase({std::string(entry.service), machine});
        } else if (listings_.emplace(entry.service, machine).second) {
            new_listings_.emplace(entry.service, machine);
            context_.schedule.has_news = true;
        }
        wake_sequences(machine, entry.service);
    }
    if (known.way != now.way || now.names.empty()) {
        wake_sequences(machine, {});
    }
    known = std::move(now);
    if (known.names.empty()) {
        known_.erase(machine);
    }
}

// An empty name stands for all.
void Sources::wake_sequences(const std::string& machine, std::string_view name) {
    for (auto at = sequences_.lower_bound({machine, std::string(name)});
         at != sequences_.end() && at->first.source == machine &&
         at->first.filter.starts_with(name);
         ++at) {
        context_.wake(*at->second);
    }
}

// After a relay's restart, its readers return at different serials. One that is behind all sequences gets
// another sequence, which fetches the gap. The feed still carries each new message once.
std::shared_ptr<RemoteSequence> Sources::sequence(const Interest& interest, const Start& start) {
    std::size_t count = 0;
    for (auto [at, end] = sequences_.equal_range(interest); at != end; ++at) {
        if (at->second->covers(start) || ++count == equal_sequences_max) {
            return {at->second->shared_from_this(), at->second};
        }
    }
    auto added = std::make_shared<RemoteSequence>(*this, interest, start);
    context_.wake(*added);
    return added;
}

std::shared_ptr<Sequence> Sources::for_subscriber(const Interest& interest, const Start& start) {
    return sequence(interest, start);
}

base::Result<std::shared_ptr<Sequence>> Sources::for_feed(const Interest& interest,
                                                          const Start& start) {
    const std::string& here = context_.options.machine;
    if (!listings_.contains({std::string(name_of(interest.filter)), interest.source})) {
        return base::Error{"no-route", here + " knows no such publisher"};
    }
    const std::shared_ptr<RemoteSequence> found = sequence(interest, start);
    if (!found->may_relay()) {
        return base::Error{"not-relayed", here + " doesn't relay this topic"};
    }
    return std::shared_ptr<Sequence>(found);
}

void Sources::review() {
    for (const auto& [interest, one] : sequences_) {
        context_.wake(*one);
    }
}

void Sources::remove_evicted() {
    for (auto next = sequences_.begin(); next != sequences_.end();) {
        RemoteSequence& one = *(next++)->second;
        const std::shared_ptr<Task> alive = one.shared_from_this();
        one.remove_evicted();
    }
}

void Sources::report(Report& to) const {
    for (const auto& [name, machine] : listings_) {
        to.published.push_back({name, machine});
    }
    for (const auto& [interest, one] : sequences_) {
        to.wants.push_back(one->report());
    }
}

}  // namespace jetway::router::topics
