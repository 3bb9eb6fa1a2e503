// The part of WorkerPools that matches jobs with slots: wants, grants and declines.
#include <algorithm>

#include "router/calls/worker_pools.h"

namespace jetway::router {

namespace {

constexpr std::string_view want_code = "pool-want";
constexpr std::string_view grant_code = "pool-grant";
constexpr std::string_view decline_code = "pool-decline";

constexpr base::Duration want_interval = std::chrono::seconds(1);
constexpr base::Duration want_lifetime = std::chrono::seconds(5);
constexpr base::Duration grant_lifetime = std::chrono::seconds(5);
// A job first asks a few machines, and more of them while it waits.
constexpr std::size_t first_fan_out = 4;
constexpr base::Duration fan_out_interval = std::chrono::milliseconds(20);
constexpr std::size_t pools_max = 4'096;
// When a service gets another policy, the jobs that still wait leave in batches of this size.
constexpr std::size_t leftover_batch = 64;

bool is_pool(const Destination& to) {
    return to.service != nullptr && to.service->policy->kind == services::Policy::Kind::pool;
}

bool takes_jobs(const Offer& offer, const Destination& to) {
    return offer.up() && offer.takes == Takes::envelopes && to.wanted.can(offer.capabilities.get());
}

}  // namespace

void WorkerPools::on_notice(const PoolNotice& notice, base::Instant now) {
    const MachineEntry* machine = table().machine(notice.machine);
    const bool is_known =
        notice.code == want_code || notice.code == grant_code || notice.code == decline_code;
    if (!is_known || machine == nullptr || machine->self || is_stopped_ ||
        notice.pool.size() > envelope::max_address ||
        (pools_.size() >= pools_max && !pools_.contains(notice.pool))) {
        return;
    }
    // No slot is kept for a machine that may not call. Its job comes, and is refused with the reason.
    if (const ServiceEntry* service = destinations_.look_up(notice.pool).service;
        notice.code != grant_code && service != nullptr &&
        !options_.access.may_call(service->name, machine->name)) {
        if (notice.code == want_code && notice.jobs > 0) {
            actions_.send_notice({grant_code, machine->name, notice.pool, 1}, now);
        }
        return;
    }
    Pool& pool = pools_[std::string(notice.pool)];
    has_news_ = true;
    if (notice.code == grant_code) {
        pool.granted.push_back(machine->name);
        return;
    }
    if (const auto grant = std::ranges::find(pool.grants, machine->name, &Grant::machine);
        notice.code == decline_code && grant != pool.grants.end()) {
        pool.grants.erase(grant);
    }
    const auto want = std::ranges::find(pool.wants, machine->name, &Want::machine);
    const Want now_wanted{machine->name, notice.jobs, now + want_lifetime};
    if (want != pool.wants.end()) {
        *want = now_wanted;
    } else {
        pool.wants.push_back(now_wanted);
    }
}

// The machines that have workers, the nearest first.
std::vector<const MachineEntry*> WorkerPools::machines_of(const Destination& to) const {
    std::vector<const MachineEntry*> machines;
    if (to.service == nullptr) {
        return machines;
    }
    for (const Offer& offer : to.service->offers) {
        const MachineEntry& machine = table().machine_at(offer.machine);
        if (takes_jobs(offer, to) && machine.reachable() && machine.knows_calls() &&
            !to.service->avoids(machine) && (machines.empty() || machines.back() != &machine)) {
            machines.push_back(&machine);
        }
    }
    std::ranges::stable_sort(machines, {}, &MachineEntry::cost);
    return machines;
}

// Up to `wanted` free slots, by their workers. The least busy worker comes first, and equals take
// turns.
std::vector<TerminalId> WorkerPools::free_slots(const Destination& to, std::size_t turn,
                                                std::size_t wanted) const {
    std::vector<std::pair<std::size_t, TerminalId>> slots;  // with the worker's load by then
    const std::size_t offers = to.service != nullptr ? to.service->offers.size() : 0;
    for (std::size_t i = 0; i < offers; ++i) {
        const Offer& offer = to.service->offers[(turn + i) % offers];
        const Connection* worker = connections_.find(offer.here);
        if (worker == nullptr || !worker->terminal.up() || !takes_jobs(offer, to)) {
            continue;
        }
        const std::size_t running = jobs_.running(offer.here, to.service->name);
        const std::size_t most = is_pool(to) ? offer.slots : running + leftover_batch;
        for (std::size_t load = running; load < most && load - running < wanted; ++load) {
            slots.emplace_back(load, offer.here);
        }
    }
    std::ranges::stable_sort(slots, {}, [](const auto& slot) { return slot.first; });
    std::vector<TerminalId> workers;
    for (std::size_t i = 0; i < std::min(wanted, slots.size()); ++i) {
        workers.push_back(slots[i].second);
    }
    return workers;
}

void WorkerPools::use_grants(const std::string& name, Pool& pool, const Destination& to,
                             base::Instant now) {
    if (pool.granted.empty()) {
        return;
    }
    const std::vector<const MachineEntry*> machines = machines_of(to);
    for (const std::string& granter : std::exchange(pool.granted, {})) {
        const auto machine = std::ranges::find(machines, granter, &MachineEntry::name);
        const auto asked = pool.asked.find(granter);
        if (machine != machines.end() && pool.unbound.size() > 0) {
            send_next(pool.unbound, to, **machine, 0, now);
            if (asked != pool.asked.end() && --asked->second == 0) {
                pool.asked.erase(asked);
            }
        } else {
            actions_.send_notice({decline_code, granter, name, 0}, now);
            pool.asked.erase(granter);
        }
    }
}

void WorkerPools::fill_slots(const std::string& name, Pool& pool, const Destination& to,
                             base::Instant now) {
    const auto is_over = [this, now](const auto& one) {
        const MachineEntry* machine = table().machine(one.machine);
        return one.expires <= now || machine == nullptr || !machine->reachable();
    };
    // Under another policy, a job arrives without giving its grant back.
    std::erase_if(pool.grants, [&](const Grant& grant) { return !is_pool(to) || is_over(grant); });
    auto own = std::ranges::find(pool.wants, options_.machine, &Want::machine);
    if (own == pool.wants.end()) {
        own = pool.wants.insert(own, {.machine = options_.machine, .expires = base::never});
    }
    own->jobs = pool.unbound.size();
    std::erase_if(pool.wants, [&](const Want& want) { return want.jobs == 0 || is_over(want); });

    std::size_t wanted = pool.bound.size() + pool.grants.size();
    for (const Want& want : pool.wants) {
        wanted += std::min<std::uint64_t>(want.jobs, PoolJobs::size_max);
    }
    const std::vector<TerminalId> slots = free_slots(to, pool.turn, wanted);
    auto slot = slots.begin();
    const auto run_here = [&](WaitingQueue& queue) {
        ++pool.turn;
        send_next(queue, to, table().self(), *slot++, now);
    };
    while (slot != slots.end() && pool.bound.size() > 0) {
        run_here(pool.bound);
    }
    while (static_cast<std::size_t>(slots.end() - slot) > pool.grants.size() &&
           !pool.wants.empty()) {
        Want want = std::move(pool.wants.front());
        pool.wants.pop_front();
        if (want.machine == options_.machine) {
            run_here(pool.unbound);
        } else {
            pool.grants.push_back({want.machine, now + grant_lifetime});
            actions_.send_notice({grant_code, want.machine, name, 1}, now);
        }
        if (--want.jobs > 0) {
            pool.wants.push_back(std::move(want));
        }
    }
    for (const Want& want : pool.wants) {
        wake_at(want.expires);
    }
    if (!pool.grants.empty()) {
        wake_at(pool.grants.front().expires);
    }
}

void WorkerPools::ask(const std::string& name, Pool& pool, const Destination& to,
                      base::Instant now) {
    if (pool.unbound.size() == 0) {  // their next grant is declined, or their want expires
        pool.asked.clear();
        pool.fan_out = 0;
        return;
    }
    if (pool.fan_out == 0 || now >= pool.ask_again_at) {
        pool.asked.clear();
        pool.ask_again_at = now + want_interval;
    }
    const std::vector<const MachineEntry*> machines = machines_of(to);
    if (pool.fan_out == 0 || (now >= pool.ask_more_at && pool.fan_out < machines.size())) {
        pool.fan_out = std::max(first_fan_out, 4 * pool.fan_out);
        pool.ask_more_at = now + fan_out_interval;
    }
    for (std::size_t i = 0; i < std::min(pool.fan_out, machines.size()); ++i) {
        const MachineEntry& machine = *machines[i];
        if (machine.self) {
            continue;
        }
        // Saying it again at each doubling lets a machine with many free slots fill them at once.
        std::uint64_t& promised = pool.asked[machine.name];
        if (2 * promised <= pool.unbound.size()) {
            promised = pool.unbound.size();
            actions_.send_notice({want_code, machine.name, name, promised}, now);
        }
    }
    wake_at(pool.fan_out < machines.size() ? pool.ask_more_at : pool.ask_again_at);
}

// Jobs outlast a restart of the only worker, but not its end.
void WorkerPools::refuse_orphans(Pool& pool, const Destination& to, base::Instant now) {
    if (pool.unbound.size() + pool.bound.size() == 0) {
        pool.orphaned_at = base::never;
        return;
    }
    const std::vector<const MachineEntry*> machines = machines_of(to);
    if (std::ranges::none_of(machines, &MachineEntry::self)) {
        refuse_all(pool.bound.take_all(), Refusal::no_instance,
                   "the workers of that machine have ended; the job has not started", now);
    }
    if (!machines.empty()) {
        pool.orphaned_at = base::never;
        return;
    }
    pool.orphaned_at = std::min(pool.orphaned_at, now);
    if (to.service != nullptr && std::ranges::any_of(to.service->offers, [&](const Offer& offer) {
            return takes_jobs(offer, to) && !table().machine_at(offer.machine).knows_calls();
        })) {
        refuse_all(pool.unbound.take_all(), Refusal::unsupported,
                   "the routers of its workers are too old for the policy `pool`", now);
    } else if (now >= pool.orphaned_at + Returning::patience) {
        refuse_all(pool.unbound.take_all(), Refusal::no_instance,
                   "its workers have ended; the job has not started", now);
    } else {
        wake_at(pool.orphaned_at + Returning::patience);
    }
}

}  // namespace jetway::router
