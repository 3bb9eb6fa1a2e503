// The part of WorkerPools that matches jobs with slots: wants, grants and declines.
#include <algorithm>

#include "router/pools/worker_pools.h"

namespace jetway::router {

namespace {

constexpr base::Duration grant_lifetime = std::chrono::seconds(5);
// A queue with so many wants takes none from a machine that this router doesn't know yet.
constexpr std::size_t early_wants_max = 256;
constexpr std::size_t pools_max = 4'096;
// When a service gets another policy, the jobs that still wait leave in batches of this size.
constexpr std::size_t leftover_batch = 64;

WantQueue::Place place_among(const PoolWorkers& workers) {
    WantQueue::Place place{.machines = 0, .slots = 0};
    const Offer* previous = nullptr;
    for (const Offer* offer : workers.offers()) {  // they are sorted by machine
        place.machines += previous == nullptr || previous->machine != offer->machine ? 1U : 0U;
        if (offer->here != 0) {
            place.rank = place.machines - 1;
            place.slots += offer->slots;
        }
        previous = offer;
    }
    return place;
}

}  // namespace

void WorkerPools::on_notice(const SlotNotice& notice, base::Instant now) {
    const std::optional<PoolKey> key = PoolKey::parse(notice.pool);
    if (notice.machine == options_.machine || is_stopping_ || !key ||
        (pools_.size() >= pools_max && !pools_.contains(notice.pool))) {
        return;
    }
    if (notice.code == SlotNotice::want_code || notice.code == SlotNotice::urge_code ||
        notice.code == SlotNotice::decline_code) {
        return on_want(notice, *key, now);
    }
    const MachineEntry* machine = table().machine(notice.machine);
    const bool is_too_far = notice.code == SlotNotice::too_far_code;
    if ((notice.code != SlotNotice::grant_code && !is_too_far) || machine == nullptr) {
        return;
    }
    Pool& pool = pool_of(*key);
    pool.too_far.erase(machine->name);
    if (is_too_far) {
        pool.too_far.insert(machine->name);
    } else if (notice.jobs == 0) {
        pool.forbidding.insert(machine->name);
    } else {
        pool.forbidding.erase(machine->name);
        pool.granted.push_back(machine->name);
    }
}

void WorkerPools::on_want(const SlotNotice& notice, const PoolKey& key, base::Instant now) {
    const std::string machine(notice.machine);
    const ServiceEntry* service = table().service(key.name);
    const MachineEntry* caller = table().machine(machine);
    if (caller == nullptr) {
        if (service == nullptr || !service->listed_here || !key.is_plain() ||
            !envelope::valid_name(machine) || pool_of(key).wants.size() >= early_wants_max) {
            return;
        }
    } else if (notice.jobs > 0 && caller->reachable() && caller->hops >= options_.hop_limit &&
               caller->direct == 0) {
        // A grant would be lost on its way, and block its slot until it expires.
        return actions_.send_notice(SlotNotice{SlotNotice::too_far_code, machine, notice.pool, 0},
                                    now);
    } else if (service != nullptr && !options_.access.may_call(service->name, machine)) {
        // It gets no slot. Its jobs come, and are refused with the reason.
        if (notice.jobs > 0) {
            actions_.send_notice(SlotNotice{SlotNotice::grant_code, machine, notice.pool, 0}, now);
        }
        return;
    }
    if (notice.code == SlotNotice::decline_code) {
        take_grant(machine, key);
    }
    pool_of(key).wants.set(machine, notice.jobs, notice.code == SlotNotice::urge_code, now);
}

bool WorkerPools::has_granted(std::string_view machine, std::string_view name) const {
    return std::ranges::any_of(grants_, [&](const Grant& grant) {
        return grant.machine == machine && grant.name == name;
    });
}

// While a new policy spreads, a job can have another key than its grant.
bool WorkerPools::take_grant(std::string_view machine, const PoolKey& key) {
    const std::string text = key.text();
    auto grant = std::ranges::find_if(
        grants_, [&](const Grant& one) { return one.machine == machine && one.pool == text; });
    if (grant == grants_.end()) {
        grant = std::ranges::find_if(grants_, [&](const Grant& one) {
            return one.machine == machine && one.name == key.name;
        });
    }
    const bool is_found = grant != grants_.end();
    if (is_found) {
        grants_.erase(grant);
    }
    return is_found;
}

void WorkerPools::expire_grants(base::Instant now) {
    std::erase_if(grants_, [&](const Grant& grant) {
        const MachineEntry* machine = table().machine(grant.machine);
        // A frozen caller must not block the slot again.
        if (const auto pool = pools_.find(grant.pool);
            grant.expires <= now && pool != pools_.end()) {
            pool->second.wants.erase(grant.machine);
        }
        return grant.expires <= now || machine == nullptr || !machine->reachable();
    });
    if (!grants_.empty()) {
        wake_at(grants_.front().expires);
    }
}

// Up to `wanted` slots here that are neither busy nor granted. The least busy worker comes first, and
// equals take turns.
std::vector<const Offer*> WorkerPools::free_slots(const PoolWorkers& workers, std::size_t wanted,
                                                  base::Instant now) const {
    if (wanted == 0 || workers.service() == nullptr || !workers.service()->listed_here) {
        return {};
    }
    std::vector<const Offer*> here;
    std::ranges::copy_if(workers.offers(), std::back_inserter(here), [this](const Offer* offer) {
        const Connection* worker = offer->here != 0 ? connections_.find(offer->here) : nullptr;
        return worker != nullptr && worker->terminal.up();
    });
    std::vector<std::pair<std::size_t, const Offer*>> slots;  // with the worker's load by then
    for (std::size_t i = 0; !is_stopping_ && i < here.size(); ++i) {
        const ServiceEntry& service = *workers.service();
        const Offer& offer = *here[(slots_given_ + i) % here.size()];
        std::size_t taken = running_.jobs().running(offer.here, service.name);
        std::size_t most = taken + leftover_batch;
        if (workers.is_pool()) {
            taken += static_cast<std::size_t>(std::ranges::count_if(grants_, [&](const Grant& one) {
                return one.worker == offer.here && table().service(one.name) == &service;
            }));
            const std::uint32_t limit = service.policy->breaker.requests;
            const bool has_trial = service.balancing->breakers_here.state(offer.here, now) ==
                                   services::Breakers::State::half_open;
            most = has_trial ? 1 : limit > 0 ? std::min(limit, offer.slots) : offer.slots;
        }
        for (std::size_t load = taken; load < most && load - taken < wanted; ++load) {
            slots.emplace_back(load, &offer);
        }
    }
    std::ranges::stable_sort(slots, {}, [](const auto& slot) { return slot.first; });
    std::vector<const Offer*> free;
    for (std::size_t i = 0; i < std::min(wanted, slots.size()); ++i) {
        free.push_back(slots[i].second);
    }
    return free;
}

void WorkerPools::use_grants(Pool& pool, const PoolWorkers& workers, base::Instant now) {
    const std::vector<const MachineEntry*>& machines = workers.machines();
    for (const std::string& granter : std::exchange(pool.granted, {})) {
        const auto machine = std::ranges::find(machines, table().machine(granter));
        if (machine != machines.end() && pool.unbound.size() > 0 && keeper_.owned().has_room()) {
            send_next(pool.unbound, workers, **machine, nullptr, now);
            pool.asked.on_grant_used(granter, now);
        } else {
            actions_.send_notice(SlotNotice{SlotNotice::decline_code, granter, pool.key.text(), 0},
                                 now);
            pool.asked.forget(granter);
        }
    }
    const auto is_too_far = [&pool](const MachineEntry* one) {
        return pool.too_far.contains(one->name);
    };
    if (!machines.empty() && !workers.is_one_expected() &&
        std::ranges::all_of(machines, is_too_far)) {
        refuse_all(
            pool.unbound.take_all(), Refusal::hop_limit,
            "the way back from its workers is beyond their hop limit; the job has not started",
            now);
    }
    const auto forbids = [&pool](const MachineEntry* one) {
        return pool.forbidding.contains(one->name);
    };
    if (!machines.empty() && !workers.is_one_expected() && std::ranges::all_of(machines, forbids)) {
        while (pool.unbound.size() > 0 && keeper_.owned().has_room()) {
            send_next(pool.unbound, workers, *machines.front(), nullptr, now);
        }
    }
}

void WorkerPools::run_bound(Pool& pool, const PoolWorkers& workers, base::Instant now) {
    if (pool.arrived.size() + pool.bound.size() == 0) {
        return;
    }
    for (const Offer* worker : free_slots(workers, pool.arrived.size() + pool.bound.size(), now)) {
        ++slots_given_;
        send_next(pool.arrived.size() > 0 ? pool.arrived : pool.bound, workers, table().self(),
                  worker, now);
    }
    Entries returned;
    for (WaitingQueue::Entry& job : pool.arrived.take_all()) {
        const MachineEntry* sender =
            table().machine(envelope::split_address(job.view().source).machine);
        if (sender != nullptr && sender->knows_jobs()) {
            returned.push_back(std::move(job));
        } else {
            pool.bound.put_back(std::move(job));
        }
    }
    return_all(std::move(returned), pool.key.name, now);
    if (is_stopping_) {
        return_all(pool.bound.take_all(), pool.key.name, now);
    }
}

void WorkerPools::fill_slots(Pool& pool, const PoolWorkers& workers, base::Instant now) {
    pool.wants.set(options_.machine, keeper_.owned().has_room() ? pool.unbound.size() : 0, false,
                   now);
    pool.wants.expire(table(), now);
    wake_at(pool.wants.next_deadline());
    const std::vector<const Offer*> slots = free_slots(workers, pool.wants.jobs(), now);
    if (slots.empty()) {
        return;
    }
    // A machine gets no slot while the answers to its jobs pile up here.
    const auto can_use_slot = [&](const std::string& machine) {
        return keeper_.answers().has_room_for(machine) &&
               (machine == options_.machine ||
                options_.access.may_call(workers.service()->name, machine));
    };
    auto slot = slots.begin();
    for (const std::string& machine :
         pool.wants.take_turns(slots.size(), place_among(workers), can_use_slot)) {
        const Offer* worker = *slot++;
        pool.served = ++slots_given_;
        if (machine == options_.machine) {
            send_next(pool.unbound, workers, table().self(), worker, now);
            continue;
        }
        const std::string text = pool.key.text();
        // Under another policy, a job arrives without giving its grant back.
        if (workers.is_pool()) {
            grants_.push_back({machine, text, pool.key.name, worker->here, now + grant_lifetime});
            wake_at(grants_.front().expires);
        }
        actions_.send_notice(SlotNotice{SlotNotice::grant_code, machine, text, 1}, now);
    }
}

void WorkerPools::ask(Pool& pool, const PoolWorkers& workers, base::Instant now) {
    const std::size_t jobs = keeper_.owned().has_room() ? pool.unbound.size() : 0;
    if (jobs == 0) {
        for (auto* refusing : {&pool.forbidding, &pool.too_far}) {
            for (const std::string& machine : std::exchange(*refusing, {})) {
                pool.asked.forget(machine);
            }
        }
    }
    for (const SentWants::Notice& want :
         is_stopping_ ? pool.asked.withdraw() : pool.asked.turn(workers.machines(), jobs, now)) {
        const std::string_view code =
            want.is_urgent ? SlotNotice::urge_code : SlotNotice::want_code;
        actions_.send_notice(SlotNotice{code, want.machine, pool.key.text(), want.jobs}, now);
    }
    wake_at(pool.asked.next_deadline());
}

}  // namespace jetway::router
