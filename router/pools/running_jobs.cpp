#include "router/pools/running_jobs.h"

#include <algorithm>

#include "router/calls/in_flight.h"
#include "router/calls/service_meters.h"
#include "router/jobs/job_peers.h"
#include "router/pools/pool_workers.h"
#include "router/table/queries.h"
#include "router/table/queueing.h"

namespace jetway::router {

namespace {

// A worker that has not answered so long after the deadline counts as hung.
constexpr base::Duration late_answer_timeout = std::chrono::minutes(1);
constexpr base::Duration cancel_timeout = std::chrono::seconds(5);  // the same after `run_timeout`
constexpr base::Duration job_sweep_interval = std::chrono::seconds(10);

constexpr base::Duration process_check_interval = std::chrono::seconds(1);

constexpr std::string_view worker_ended =
    "its worker has ended; it may have done a part of the job";

base::Instant expiry_of(std::optional<std::uint64_t> timeout_ms, base::Instant now) {
    return timeout_ms ? now + std::chrono::milliseconds(*timeout_ms) + late_answer_timeout
                      : now + PoolJobs::lifetime;
}

// A router that doesn't know an answer's receiver yet may not know the service's policy either.
bool may_lack_policy(const RouteTable& table, std::string_view name, std::string_view receiver) {
    const ServiceEntry* service = table.service(name);
    const envelope::Address to = envelope::split_address(receiver);
    return (service != nullptr ? service->policy_revision == 0
                               : !name.starts_with(envelope::client_prefix)) &&
           (to.machine.empty() ? table.service(to.service) == nullptr
                               : table.machine(to.machine) == nullptr);
}

bool is_at_server(const RouteTable& table, const PoolJob& job) {
    const ServiceEntry* service = table.service(job.service);
    // A server's worker has no offer after it has detached.
    return service != nullptr && std::ranges::any_of(service->offers, [&](const Offer& offer) {
               return table.machine_at(offer.machine).self && is_pooled(offer);
           });
}

void set_worker(PoolJob& job, const Connection& worker) {
    job.worker = worker.terminal.id();
    job.client = worker.client_number;
    job.pid = worker.arrival.user ? worker.arrival.user->pid : 0;
    job.has_session = !worker.session.empty();
}

}  // namespace

bool RunningJobs::begin(const Transit& job, const ServiceEntry& service,
                        const MachineEntry& machine, const Offer* worker, base::Instant now) {
    const envelope::EnvelopeView& view = job.view;
    // The answer to a hairpin doesn't come back here.
    if (worker == nullptr && view.answer_to() != view.source &&
        envelope::split_address(view.answer_to()).machine != options_.machine) {
        return true;
    }
    if (jobs_.size() >= PoolJobs::size_max) {
        return false;
    }
    const MachineEntry* far_end = &machine;
    if (worker != nullptr) {
        const std::string_view caller = envelope::split_address(view.source).machine;
        // A streamed call notices by itself that its caller is gone.
        const bool needs_caller = view.answer_to() == view.source && view.stream.empty() &&
                                  job.job.role != JobRole::attempt;
        far_end = needs_caller && caller != options_.machine ? table_.machine(caller) : nullptr;
    }
    const bool has_deadline = view.timeout_at != 0 && view.stream.empty();
    PoolJob running{
        .source = std::string(view.source),
        .answer_to = std::string(view.answer_to()),
        .id = {view.id.begin(), view.id.end()},
        .service = service.name,
        .machine = machine.name,
        .far_end = far_end != nullptr ? far_end->name : std::string(),
        .incarnation = far_end != nullptr ? far_end->incarnation() : 0,
        .is_protected = job.is_protected || options_.access.protects(service.name),
        .expires = expiry_of(has_deadline ? std::optional(view.timeout_ms) : std::nullopt, now),
        .began = now,
        .attempt = job.job.role == JobRole::attempt ? job.job.id : 0};
    if (worker != nullptr) {
        set_worker(running, *connections_.find(worker->here));
        running.version = worker->version;
        running.is_query = !view.headers.empty() && is_query(view);
        if (service.policy->run_timeout > base::Duration{}) {
            running.overdue_at = now + service.policy->run_timeout;
        }
    }
    jobs_.add(std::move(running));
    return true;
}

// A library answers only what it has got. If this router has given it nothing but jobs, an answer to
// none of them belongs to an earlier connection.
bool RunningJobs::may_be_unclaimed(const Transit& answer) const {
    const Connection* worker = connections_.find(answer.from);
    return answer.origin == Origin::service && worker != nullptr && !worker->session.empty() &&
           worker->forwarding.envelopes_out <= worker->forwarding.pool_jobs;
}

// A job begins as soon as it has its slot, so this router can time a worker that reports nothing.
void RunningJobs::count_time(const PoolJob& job, base::Instant now) const {
    const Connection* worker = connections_.find(job.worker);
    const ServiceEntry* service = table_.service(job.service);
    if (worker != nullptr && !worker->forwarding.backlog.is_reported && service != nullptr &&
        service->meter != nullptr) {
        service->meter->figures.add(Figure::timed, 1, now);
        service->meter->figures.add(Figure::handler_microseconds,
                                    Passage::whole_microseconds(now - job.began), now);
    }
}

bool RunningJobs::on_answer(Transit& answer, base::Instant now) {
    if (jobs_.size() == 0 && !may_be_unclaimed(answer)) {
        return false;
    }
    const envelope::EnvelopeView& view = answer.view;
    const std::optional<PoolJob> job = jobs_.end(
        {view.destination, view.in_reply_to}, answer.origin == Origin::service ? answer.from : 0);
    if (job && job->worker != 0) {
        using Outcome = WorkerBreakers::Outcome;
        breakers_.on_outcome(
            *job, InFlight::is_failure(view.error) ? Outcome::failed : Outcome::good, now);
        count_time(*job, now);
        // An error of the service's own is its verdict on the input.
        const std::string code = envelope::read_error(view.error).code;
        if (InFlight::is_failure(view.error) || (!code.empty() && now >= job->overdue_at)) {
            records_.on_failure({job->worker, job->service}, false, now);
        } else if ((!code.empty() || job->is_query) && is_at_server(table_, *job)) {
            records_.on_server_error({job->worker, job->service},
                                     code.empty() ? WorkerRecords::unjudged_code : code, now);
        } else if (code.empty()) {
            records_.on_success({job->worker, job->service}, now);
        } else if (code != "cancelled") {
            records_.on_own_error({job->worker, job->service}, now);
        }
    }
    if (job && job->attempt != 0) {
        answer.job.role = JobRole::attempt;
        answer.job.id = job->attempt;
    } else if (job ? job->is_unclaimed : may_be_unclaimed(answer)) {
        const std::string_view name =
            job ? job->service : envelope::split_address(view.source).service;
        const bool has_handover = restore_deadline_ != base::never || has_settled_callers_;
        if (availability_.pool_policy(name) != nullptr ||
            (!has_handover && may_lack_policy(table_, name, view.destination))) {
            answer.job.role = JobRole::unclaimed;
        }
    }
    return job.has_value();
}

void RunningJobs::on_client_ended(const Connection& client, base::Instant now) {
    records_.on_ended(client.terminal.id(), jobs_, now);
    if (jobs_.size() > 0 && !client.address.empty()) {
        ended_.insert(client.terminal.id());
        ended_addresses_.insert(client.address);
    }
}

// Such a client may have lost its answer in the restart, so the slot doesn't stay taken for a day.
void RunningJobs::on_attached(const Connection& worker, const std::string& service,
                              base::Instant now) {
    records_.on_attached({worker.terminal.id(), service}, now);
    if (restore_deadline_ == base::never || !worker.session.empty() || !worker.arrival.user) {
        return;
    }
    for (PoolJob& job : jobs_.take_if([&](const PoolJob& one) {
             return one.is_worker_absent() && !one.has_session && one.service == service &&
                    one.pid != 0 && one.pid == worker.arrival.user->pid;
         })) {
        set_worker(job, worker);
        job.expires = std::min(job.expires, now + ClientWork::open_ended_timeout);
        jobs_.add(std::move(job));
    }
}

// The report also has jobs that this router has never heard of, if the one before it was killed.
void RunningJobs::on_report(const Connection& worker,
                            const std::vector<envelope::WorkReport::Job>& reported,
                            base::Instant now) {
    PoolJobs known;
    for (PoolJob& job : jobs_.take_if([&](const PoolJob& one) {
             return one.is_worker_absent() && one.has_session && one.client == worker.client_number;
         })) {
        job.client = 0;
        known.add(std::move(job));
    }
    for (const envelope::WorkReport::Job& one : reported) {
        const std::string& answer_to = one.reply_to.empty() ? one.source : one.reply_to;
        std::optional<PoolJob> job = known.end({answer_to, one.id}, 0);
        const ServiceEntry* service = table_.service(one.service);
        // Right after a start, this router may not have heard of the service's policy yet.
        const bool may_be_pool = service == nullptr || service->policy_revision == 0 ||
                                 service->policy->kind == services::Policy::Kind::pool;
        if (!job && may_be_pool && jobs_.size() < PoolJobs::reported_max &&
            one.id.size() <= InFlight::longest_id) {
            job = {.source = one.source,
                   .answer_to = answer_to,
                   .id = one.id,
                   .service = one.service,
                   .machine = options_.machine,
                   .is_protected = options_.access.protects(one.service),
                   .expires = expiry_of(one.timeout_ms, now),
                   .began = now - std::chrono::milliseconds(one.age_ms),
                   .is_unclaimed = true};
        }
        if (job) {
            set_worker(*job, worker);
            jobs_.add(std::move(*job));
        }
    }
    for (PoolJob& job : known.take_if([](const PoolJob&) { return true; })) {
        if (reported.size() < envelope::WorkReport::entries_max) {
            actions_.fail_job(job, "its worker has lost it in a restart of its router", now);
        } else {  // the report had no room for it
            set_worker(job, worker);
            jobs_.add(std::move(job));
        }
    }
}

std::vector<PoolJob> RunningJobs::take_all() {
    return jobs_.take_if([](const PoolJob&) { return true; });
}

void RunningJobs::restore(std::vector<PoolJob> jobs, base::Duration shift, base::Instant now) {
    for (PoolJob& job : jobs) {
        job.worker = 0;
        job.began += shift;
        job.expires += shift;
        if (job.renewed_after > base::Duration{}) {  // the restart may have swallowed a RENEW
            job.renewed_after = now - job.began;
        }
        jobs_.add(std::move(job));
    }
    restore_deadline_ = now + Availability::restart_timeout;
}

void RunningJobs::settle_ended_clients(base::Instant now) {
    const std::set<TerminalId> ended = std::exchange(ended_, {});
    const std::set<std::string> addresses = std::exchange(ended_addresses_, {});
    for (const PoolJob& job :
         jobs_.take_if([&](const PoolJob& one) { return ended.contains(one.worker); })) {
        breakers_.on_outcome(job, WorkerBreakers::Outcome::worker_ended, now);
        actions_.fail_job(job, worker_ended, now);
    }
    for (PoolJob& job : jobs_.take_if([&](const PoolJob& one) {
             return one.attempt == 0 && addresses.contains(one.answer_to);
         })) {
        actions_.cancel_job(job, now);
        if (job.client != 0) {
            jobs_.add(std::move(job));  // it has its slot until it answers
        }
    }
}

// Ends the jobs of those clients of the router before this one that have not come back.
void RunningJobs::settle_restored(base::Instant now) {
    for (const PoolJob& job : jobs_.take_if([&](const PoolJob& one) {
             const bool lives = one.is_worker_absent() && one.pid != 0 && process_exists_ &&
                                process_exists_(one.pid);
             restore_deadline_ = lives ? now + process_check_interval : restore_deadline_;
             return one.is_worker_absent() && !lives;
         })) {
        actions_.fail_job(job, worker_ended, now);
    }
    if (std::exchange(has_settled_callers_, true)) {
        return;
    }
    jobs_.for_each([this](const PoolJob& job) {
        const envelope::Address caller = envelope::split_address(job.answer_to);
        if (caller.machine == options_.machine &&
            caller.service.starts_with(envelope::client_prefix) &&
            connections_.find_client(caller.service) == nullptr) {
            ended_addresses_.insert(job.answer_to);
        }
    });
}

// A library's handler keeps its slot until it answers, or until a report shows that the job is gone.
void RunningJobs::settle_overdue(base::Instant now) {
    for (PoolJob& job : jobs_.take_if([now](const PoolJob& one) {
             return one.expires <= now || (!one.is_hung && one.overdue_at <= now - cancel_timeout);
         })) {
        if (job.expires <= now) {
            const Connection* worker = job.has_session ? connections_.find(job.worker) : nullptr;
            const auto reported = worker != nullptr && job.is_hung
                                      ? worker->forwarding.work.jobs_of(
                                            job.service, worker->forwarding.work.delivered())
                                      : std::nullopt;
            actions_.expire_job(job, now);
            if (worker == nullptr ||
                (reported && *reported <= jobs_.running(job.worker, job.service))) {
                continue;
            }
        }
        if (!std::exchange(job.is_hung, true)) {
            records_.on_failure({job.worker, job.service}, true, now);
        }
        jobs_.add(std::move(job));
    }
}

void RunningJobs::settle(base::Instant now) {
    if (now >= restore_deadline_) {
        restore_deadline_ = base::never;
        settle_restored(now);
    }
    if (!ended_addresses_.empty()) {
        settle_ended_clients(now);
    }

    if (now >= sweep_at_) {
        sweep_at_ = now + job_sweep_interval;
        settle_overdue(now);
    }
}

base::Instant RunningJobs::next_deadline() const {
    if (records_.has_changes()) {
        return {};
    }
    if (jobs_.size() == 0) {
        return breakers_.next_deadline();
    }
    return !ended_.empty() ? base::Instant{}
                           : std::min({sweep_at_, restore_deadline_, breakers_.next_deadline()});
}

}  // namespace jetway::router
