// The part of WorkerPools that keeps the jobs: from their arrival to their answer.
#include "router/calls/worker_pools.h"

#include <algorithm>

namespace jetway::router {

namespace {

// For jobs that name no timeout.
constexpr base::Duration job_wait_max = std::chrono::hours(1);
constexpr base::Duration job_lifetime = std::chrono::hours(24);
// A worker that has not answered so long after the deadline gets the slot back.
constexpr base::Duration late_answer_timeout = std::chrono::minutes(1);
constexpr base::Duration job_sweep_interval = std::chrono::seconds(10);
constexpr std::size_t queues_of_all_pools = 8;  // in limits.queue

std::uint64_t incarnation_of(const MachineEntry& machine) {
    const envelope::Catalog* catalog = machine.catalog.get();
    if (catalog == nullptr) {
        return 0;
    }
    return catalog->started != 0 ? catalog->started : catalog->incarnation;
}

envelope::EnvelopeView view_of(const WaitingQueue::Entry& entry) {
    envelope::EnvelopeView view;
    envelope::read_envelope(*entry.body, view);
    return view;
}

}  // namespace

void WorkerPools::add(Transit& job, const Destination& to, bool is_bound_here, base::Instant now) {
    if (is_stopped_) {
        return outlet_.refuse_job(job, Refusal::no_instance, "this router stops", now);
    }
    std::size_t bytes = 0;
    for (const auto& [name, pool] : pools_) {
        bytes += pool.unbound.bytes() + pool.bound.bytes();
    }
    Pool& pool =
        pools_[to.wanted.capability != 0 ? std::string(to.address.service) : to.service->name];
    has_news_ = true;
    if (is_bound_here) {
        const auto grant = std::ranges::find(
            pool.grants, envelope::split_address(job.view.source).machine, &Grant::machine);
        if (grant != pool.grants.end()) {
            pool.grants.erase(grant);
        }
    }
    base::Duration wait = job_wait_max;
    if (job.view.timeout_at != 0) {
        wait = std::chrono::milliseconds(job.view.timeout_ms);
    }
    if (to.service->policy->timeout > base::Duration{}) {
        wait = std::min(wait, to.service->policy->timeout);
    }
    job.expires = now + wait;
    WaitingQueue& queue = is_bound_here ? pool.bound : pool.unbound;
    const std::size_t limit = options_.terminal.queue;
    if (bytes >= queues_of_all_pools * limit ||
        !queue.add(job, queue.bytes() < limit ? SIZE_MAX : 0, now)) {
        return outlet_.refuse_job(job, Refusal::overloaded,
                                  "too many jobs wait for a worker (limits.queue)", now);
    }
    ++waiting_;
}

void WorkerPools::send_next(WaitingQueue& queue, const Destination& to, const MachineEntry& machine,
                            TerminalId worker, base::Instant now) {
    Entries next = queue.take_some(1);
    --waiting_;
    Transit& job = next.front().ready(now);
    const envelope::EnvelopeView& view = job.view;
    // The answer to a hairpin doesn't come back here.
    const bool sees_answer =
        worker != 0 || envelope::split_address(view.answer_to()).machine == options_.machine;
    if (sees_answer && jobs_.size() >= PoolJobs::size_max) {
        return outlet_.refuse_job(job, Refusal::overloaded, "too many jobs are running", now);
    }
    if (sees_answer) {
        const bool has_deadline = view.timeout_at != 0 && view.stream.empty();
        const MachineEntry* far_end = &machine;
        if (worker != 0) {
            const std::string_view caller = envelope::split_address(view.source).machine;
            // A streamed call notices by itself that its caller is gone.
            const bool needs_caller = view.answer_to() == view.source && view.stream.empty();
            far_end =
                needs_caller && caller != options_.machine ? table().machine(caller) : nullptr;
        }
        jobs_.add({.source = std::string(view.source),
                   .answer_to = std::string(view.answer_to()),
                   .id = {view.id.begin(), view.id.end()},
                   .service = to.service->name,
                   .machine = machine.name,
                   .far_end = far_end != nullptr ? far_end->name : std::string(),
                   .incarnation = far_end != nullptr ? incarnation_of(*far_end) : 0,
                   .worker = worker,
                   .is_protected = job.is_protected || options_.access.protects(to.service->name),
                   .expires = has_deadline ? now + std::chrono::milliseconds(view.timeout_ms) +
                                                 late_answer_timeout
                                           : now + job_lifetime});
    }
    const Connection* taker = connections_.find(worker);
    const std::uint64_t delivered = taker != nullptr ? taker->forwarding.envelopes_out : 0;
    outlet_.send_job(job, machine, worker, now);
    if (taker != nullptr && taker->forwarding.envelopes_out == delivered) {  // it was refused
        has_news_ = jobs_.end({view.answer_to(), view.id}, worker) || has_news_;
    }
}

void WorkerPools::note_answer(const Transit& answer) {
    if (jobs_.size() == 0) {
        return;
    }
    const envelope::EnvelopeView& view = answer.view;
    const TerminalId worker = answer.origin == Origin::service ? answer.from : 0;
    has_news_ = jobs_.end({view.destination, view.in_reply_to}, worker) || has_news_;
}

void WorkerPools::refuse_all(Entries jobs, Refusal refusal, std::string_view why,
                             base::Instant now) {
    for (WaitingQueue::Entry& entry : jobs) {
        --waiting_;
        outlet_.refuse_job(entry.ready(now), refusal, why, now);
    }
}

void WorkerPools::on_client_ended(const Connection& client) {
    if (!empty() && !client.address.empty()) {
        ended_.insert(client.terminal.id());
        ended_addresses_.insert(client.address);
        has_news_ = true;
    }
}

bool WorkerPools::drop_waiting(const envelope::Cancel& request, base::Instant now) {
    const auto is_it = [&request](const WaitingQueue::Entry& entry) {
        const envelope::EnvelopeView view = view_of(entry);
        return envelope::RequestKey(view.source, view.id) ==
               envelope::RequestKey(request.address, request.id);
    };
    const std::size_t before = waiting_;
    for (auto& [name, pool] : pools_) {
        for (WaitingQueue* queue : {&pool.unbound, &pool.bound}) {
            refuse_all(queue->take_if(is_it), Refusal::timeout, "its caller has cancelled it", now);
        }
    }
    has_news_ = has_news_ || waiting_ != before;
    return waiting_ != before;
}

bool WorkerPools::cancel(const envelope::Cancel& request, base::Instant now) {
    if (const PoolJob* job = jobs_.find({request.address, request.id})) {
        actions_.cancel_job(PoolJob(*job), now);
        return true;
    }
    return drop_waiting(request, now);
}

// A machine that a relay's restart has cut off is waited for.
bool WorkerPools::has_lost_far_end(const PoolJob& job, base::Instant now) {
    if (job.far_end.empty()) {
        return false;
    }
    const MachineEntry* machine = table().machine(job.far_end);
    if (machine != nullptr && (machine->reachable() || machine->awaited)) {
        return machine->catalog != nullptr && job.incarnation != 0 &&
               incarnation_of(*machine) != job.incarnation;
    }
    const base::Instant expected = returning_.until("@" + job.far_end);
    if (expected > now) {
        return_deadline_ = std::min(return_deadline_, expected);
    }
    return expected <= now;
}

// Ends the jobs whose worker, machine or caller is gone.
void WorkerPools::settle_jobs(base::Instant now) {
    if (!ended_.empty()) {
        const std::set<TerminalId> ended = std::exchange(ended_, {});
        const std::set<std::string> addresses = std::exchange(ended_addresses_, {});
        for (const PoolJob& job :
             jobs_.take_if([&](const PoolJob& one) { return ended.contains(one.worker); })) {
            actions_.fail_job(job, "its worker has ended; it may have done a part of the job", now);
        }
        for (PoolJob& job :
             jobs_.take_if([&](const PoolJob& one) { return addresses.contains(one.answer_to); })) {
            actions_.cancel_job(job, now);
            if (job.worker != 0) {
                jobs_.add(std::move(job));  // it has its slot until it answers
            }
        }
        const auto is_orphan = [&](const WaitingQueue::Entry& entry) {
            return ended.contains(entry.transit.from) && view_of(entry).reply_to.empty();
        };
        for (auto& [name, pool] : pools_) {
            for (WaitingQueue* queue : {&pool.unbound, &pool.bound}) {
                refuse_all(queue->take_if(is_orphan), Refusal::timeout, "its caller has ended",
                           now);
            }
        }
    }
    if (std::exchange(has_new_table_, false) || now >= return_deadline_) {
        return_deadline_ = base::never;
        for (PoolJob& job :
             jobs_.take_if([&](const PoolJob& one) { return has_lost_far_end(one, now); })) {
            if (job.worker == 0) {
                actions_.fail_job(job, "its worker's machine, " + job.machine + ", is gone", now);
                continue;
            }
            actions_.cancel_job(job, now);
            job.far_end.clear();
            jobs_.add(std::move(job));
        }
    }
    if (now >= sweep_at_) {
        sweep_at_ = now + job_sweep_interval;
        jobs_.take_if([now](const PoolJob& job) { return job.expires <= now; });
    }
    wake_at(std::min(sweep_at_, return_deadline_));
}

void WorkerPools::serve(const std::string& name, Pool& pool, base::Instant now) {
    const Destination to = destinations_.look_up(name);
    for (WaitingQueue* queue : {&pool.unbound, &pool.bound}) {
        refuse_all(queue->take_expired(now), Refusal::timeout,
                   "no worker had a free slot in time; the job has not started", now);
    }
    use_grants(name, pool, to, now);
    refuse_orphans(pool, to, now);
    fill_slots(name, pool, to, now);
    ask(name, pool, to, now);
    wake_at(std::min(pool.unbound.next_expiry(), pool.bound.next_expiry()));
}

void WorkerPools::turn(base::Instant now) {
    if (!has_news_ && !has_new_table_ && now < next_turn_) {
        return;
    }
    has_news_ = false;
    next_turn_ = base::never;
    settle_jobs(now);
    for (auto pool = pools_.begin(); pool != pools_.end();) {
        serve(pool->first, pool->second, now);
        pool = pool->second.is_idle() ? pools_.erase(pool) : std::next(pool);
    }
}

void WorkerPools::stop(base::Instant now) {
    is_stopped_ = true;
    for (auto& [name, pool] : pools_) {
        for (WaitingQueue* queue : {&pool.unbound, &pool.bound}) {
            refuse_all(queue->take_all(), Refusal::no_instance,
                       "this router stops; the job has not started", now);
        }
        pool.wants.clear();
    }
    has_news_ = true;
}

}  // namespace jetway::router
