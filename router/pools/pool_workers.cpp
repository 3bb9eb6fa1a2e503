#include "router/pools/pool_workers.h"

#include <algorithm>
#include <charconv>

#include "router/table/queueing.h"

namespace jetway::router {

namespace {

// Each router opens the breakers of its own workers. All routers then honour only the first of
// them, so that the pool as a whole keeps to `max_ejected` and never loses its last worker.
std::size_t ejections_allowed(const ServiceEntry& service, const RouteTable& table) {
    const auto workers =
        static_cast<std::size_t>(std::ranges::count_if(service.offers, [&](const Offer& offer) {
            return offer.up() && table.machine_at(offer.machine).reachable();
        }));
    constexpr std::size_t percent = 100;
    return workers == 0
               ? 0
               : std::min(workers - 1, workers * service.policy->breaker.max_ejected / percent);
}

}  // namespace

PoolKey PoolKey::of(const Destination& to, std::string_view source) {
    const std::string_view named = envelope::capability_of(to.address.service);
    const bool is_by_capability =
        !named.empty() && services::capability_number(named) == to.wanted.capability;
    PoolKey key{.name = std::string(is_by_capability || to.service == nullptr ? to.address.service
                                                                              : to.service->name),
                .machine = std::string(to.address.machine),
                .version = to.wanted.version,
                .capability = is_by_capability ? 0 : to.wanted.capability};
    if (key.version == 0 && to.service != nullptr && !to.service->policy->split.empty()) {
        key.version = to.service->policy->split.version_of(source);
    }
    return key;
}

std::optional<PoolKey> PoolKey::parse(std::string_view text) {
    constexpr std::size_t numbers_max = 32;
    const std::size_t mark = std::min(text.find('#'), text.size());
    const envelope::Address address = envelope::split_address(text.substr(0, mark));
    PoolKey key{.name = std::string(address.service), .machine = std::string(address.machine)};
    const std::size_t dot = text.find('.', mark);
    if (dot != std::string_view::npos) {
        std::from_chars(text.data() + mark + 1, text.data() + dot, key.version);
        std::from_chars(text.data() + dot + 1, text.data() + text.size(), key.capability);
    }
    if (key.text() != text) {  // a capability can contain `#`
        key = {.name = std::string(text)};
    }
    return text.size() <= envelope::max_address + numbers_max ? std::optional(key) : std::nullopt;
}

std::string PoolKey::text() const {
    std::string text = machine.empty() ? name : envelope::make_address(name, machine);
    if (version != 0 || capability != 0) {
        text += "#" + std::to_string(version) + "." + std::to_string(capability);
    }
    return text;
}

PoolWorkers::PoolWorkers(const Destinations& destinations, const PoolKey& key,
                         std::uint8_t hop_limit) {
    const RouteTable& table = destinations.table();
    Destination to = destinations.look_up(key.name);
    service_ = to.service;
    if (service_ == nullptr) {
        return;
    }
    to.wanted.capability = key.capability != 0 ? key.capability : to.wanted.capability;
    std::size_t ejections_left =
        service_->policy->breaker.on() ? ejections_allowed(*service_, table) : 0;
    const WorkerKinds kinds = WorkerKinds::of(*service_);
    for (const Offer& offer : service_->offers) {
        const MachineEntry& machine = table.machine_at(offer.machine);
        const bool is_ejected =
            offer.is_ejected && offer.up() && machine.reachable() && ejections_left > 0;
        ejections_left -= is_ejected ? 1 : 0;
        if (offer.takes != Takes::envelopes ||
            (!key.machine.empty() && key.machine != machine.name) ||
            (to.wanted.capability == 0 && kinds.is_for_connections(*service_, offer))) {
            continue;
        }
        const bool fits = offer.up() && to.wanted.can(offer.capabilities.get()) &&
                          (!offer.is_withdrawn || offer.version == key.version);
        if (offer.awaits_worker || (fits && (is_ejected || !machine.reachable()))) {
            is_one_expected_ = true;
        } else if (fits && machine.hops >= hop_limit && machine.direct == 0) {
            has_one_too_far_ = true;
        } else if (fits && !(key.machine.empty() && service_->avoids(machine))) {
            offers_.push_back(&offer);
            has_servers_ = has_servers_ || is_pooled(offer);
        }
    }
    if (key.version != 0) {
        keep_best_version(key.version);
    }
    for (const Offer* offer : offers_) {
        const MachineEntry* machine = &table.machine_at(offer->machine);
        if (machines_.empty() || machines_.back() != machine) {
            machines_.push_back(machine);
        }
        if (!offer->is_failing && (machine->self || machine->is_sound())) {
            good_machines_.push_back(machine);
        }
    }
    std::ranges::sort(good_machines_);
    std::ranges::stable_sort(machines_, {}, &MachineEntry::cost);
}

void PoolWorkers::keep_best_version(std::uint32_t wanted) {
    std::vector<services::Candidate> candidates;
    candidates.reserve(offers_.size());
    for (const Offer* offer : offers_) {
        candidates.push_back({.usable = true, .version = offer->version});
    }
    service_->policy->split.narrow(candidates, {}, wanted);
    std::vector<const Offer*> kept;
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        if (candidates[i].usable) {
            kept.push_back(offers_[i]);
        }
    }
    offers_ = std::move(kept);
}

}  // namespace jetway::router
