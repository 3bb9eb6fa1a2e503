#include "router/jobs/owned_jobs.h"

#include <algorithm>

#include "protocols/enrollment/ephemeral.h"

namespace jetway::router {

namespace {

constexpr std::size_t owned_queues_max = 8;  // in limits.queue
constexpr std::size_t totals_max = 4'096;
constexpr std::uint32_t returns_max = 16;

std::size_t body_size_of(const OwnedJob& job) {
    return job.body != nullptr ? job.body->size() : 0;
}

bool is_forgotten(const std::string& machine, const JobPeers& peers) {
    return peers.availability().machines().state_of(machine) == Reachability::State::unknown &&
           enrollment::is_ephemeral_name(machine);
}

std::string losses_of(const OwnedJob& job) {
    std::string names;
    for (const std::string& worker : job.lost_workers) {
        names += (names.empty() ? "" : ", ") + worker;
    }
    const std::size_t count = job.lost_workers.size();
    return "the job has lost " + (count == 1 ? "its worker" : std::to_string(count) + " workers") +
           " (" + names + ")";
}

// The answer of such a machine would be refused. Its roles are known only with its catalog.
bool is_excluded(const JobPeers& peers, const SentAttempt& attempt) {
    return peers.is_sound(attempt.machine) &&
           peers.table().machine(attempt.machine)->catalog != nullptr &&
           attempt.machine != peers.options().machine &&
           !peers.options().access.may_offer(attempt.request.service, attempt.machine);
}

}  // namespace

bool OwnedJobs::has_room() const {
    return bytes_ < owned_queues_max * peers_.options().terminal.queue &&
           std::min(jobs_.size(), attempts_.size()) < size_max;
}

JobTicket OwnedJobs::begin(const WaitingQueue::Entry& entry, const ServiceEntry& service,
                           const MachineEntry& machine, base::Instant now) {
    const Transit& transit = entry.transit;
    OwnedJob& job = jobs_[transit.job];
    job.request = JobRequest::of(transit.view, service.name, transit.is_protected);
    job.attempt = peers_.new_id();
    job.reruns = job.request.is_streamed ? 0 : service.policy->reruns;
    job.loss_timeout = peers_.loss_timeout(service.policy.get());
    job.body = entry.body;
    job.flags = transit.flags;
    job.hops = transit.hops;
    job.from = transit.from;
    job.arrived = transit.arrived;
    job.sent_at = now;
    job.wait_left = transit.expires - now;
    bytes_ += body_size_of(job);
    by_request_.emplace(job.request.key().hash(), transit.job);

    const ServiceEntry* receivers = peers_.table().service(job.request.answer_to);
    const std::uint64_t incarnation = peers_.options().incarnation;
    JobTicket ticket{
        .job = transit.job,
        .attempt = job.attempt,
        .number = job.lost_workers.size() + 1,
        .owner_incarnation = incarnation,
        .worker_incarnation = machine.self ? incarnation : machine.incarnation(),
        .loss_timeout_ms =
            static_cast<std::uint64_t>(base::to_microseconds(job.loss_timeout) / 1'000),
        .has_reruns = job.reruns > 0,
        .has_known_receiver =
            !job.request.is_hairpin() || peers_.has_heard_of(job.request.answer_to),
        .has_several_receivers = receivers != nullptr && receivers->is_on_several_machines(),
        .receiver = job.receiver};
    attempts_[job.attempt] = {.ticket = ticket,
                              .request = job.request,
                              .machine = machine.name,
                              .heard_at = now,
                              .due_at = now + JobPeers::transfer_timeout(bytes_, job.returns)};
    return ticket;
}

void OwnedJobs::post(const SentAttempt& attempt, JobNote::Verb verb, base::Instant now) {
    JobNote note{verb, attempt.ticket.attempt};
    if (verb == JobNote::Verb::search) {
        note.searched.emplace(attempt.ticket, attempt.request);
    }
    peers_.post({attempt.machine, attempt.request.is_protected}, std::move(note), now);
}

void OwnedJobs::on_note(const JobPeer& from, const JobNote& note, base::Instant now) {
    using enum JobNote::Verb;
    if (note.verb == concluded) {
        const auto job = jobs_.find(note.id);
        if (job != jobs_.end() && (from.is_protected || !job->second.request.is_protected)) {
            end(note.id, now);
        }
        return;
    }
    const auto found = attempts_.find(note.id);
    if (found == attempts_.end()) {
        if (note.owner_incarnation != 0) {
            peers_.post(from, {peers_.remembers(note.owner_incarnation) ? forget : disown, note.id},
                        now);
        }
        return;
    }
    SentAttempt& attempt = found->second;
    if (!from.speaks_for(attempt.machine, attempt.request.is_protected)) {
        return on_bounced(note.id, now);  // a relay has dropped it
    }
    if (!attempt.is_presumed_lost || revives(attempt, note)) {
        attempt.heard_at = now;
        on_report(attempt, jobs_.at(attempt.ticket.job), note, now);
    } else if (note.verb != absent) {
        const JobId job = attempt.ticket.job;
        post(attempt, forget, now);
        attempts_.erase(found);
        if (note.verb == delivered) {
            end(job, now);
        }
    }
}

bool OwnedJobs::revives(SentAttempt& attempt, const JobNote& note) {
    const auto found = jobs_.find(attempt.ticket.job);
    if ((note.verb != JobNote::Verb::running && note.verb != JobNote::Verb::finished) ||
        found == jobs_.end() || found->second.attempt != 0 ||
        found->second.lost_workers.size() != attempt.ticket.number) {
        return false;
    }
    OwnedJob& job = found->second;
    attempt.is_presumed_lost = false;
    job.attempt = attempt.ticket.attempt;
    job.lost_workers.pop_back();
    bytes_ += body_size_of(job);
    requeued_.erase(found->first);
    withdrawn_.insert(found->first);
    return true;
}

void OwnedJobs::on_report(SentAttempt& attempt, OwnedJob& job, const JobNote& note,
                          base::Instant now) {
    using enum JobNote::Verb;
    const JobId id = attempt.ticket.job;
    if (note.verb == running || note.verb == finished) {
        attempt.due_at = now;
        if (job.lost_workers.size() >= job.reruns) {
            bytes_ -= body_size_of(job);
            job.body = nullptr;
        }
    }
    if (note.verb == absent) {
        const MachineEntry* machine = peers_.table().machine(attempt.machine);
        if (now >= attempt.due_at ||
            (machine != nullptr && machine->incarnation() != attempt.ticket.worker_incarnation)) {
            post(attempt, search, now);
        }
    } else if (note.verb == running && envelope::valid_name(note.text)) {
        attempt.worker = note.text;
    } else if (note.verb == finished && !note.text.empty()) {
        job.receiver = note.text;
        peers_.post({attempt.machine, job.request.is_protected}, {release, note.id, 0, note.text},
                    now);
    } else if (note.verb == delivered) {
        end(id, now);
    } else if (note.verb == undeliverable) {
        fail(id, Refusal::link_lost, "the job has run, but its answer was refused: " + note.text,
             now);
    } else if (note.verb == lost || (note.verb == returned && job.body == nullptr)) {
        lose(id, note.text, false, now);
    } else if (note.verb == returned && (job.is_cancelled || job.has_timed_out)) {
        fail(id, Refusal::timeout, "its caller has cancelled it", now);
    } else if (note.verb == returned && now >= attempt.due_at && ++job.returns > returns_max) {
        fail(id, Refusal::link_lost, "the job was lost on its way again and again", now);
    } else if (note.verb == returned) {
        end_attempt(job, false, now);
        requeued_.insert(id);
    }
}

void OwnedJobs::on_bounced(JobId attempt, base::Instant now) {
    if (const auto found = attempts_.find(attempt); found != attempts_.end()) {
        found->second.due_at = now;
    }
}

void OwnedJobs::end_attempt(OwnedJob& job, bool is_silent, base::Instant now) {
    const auto attempt = attempts_.find(std::exchange(job.attempt, 0));
    bytes_ -= body_size_of(job);
    if (is_silent && attempts_.size() < size_max / 2) {
        attempt->second.is_presumed_lost = true;
        attempt->second.heard_at = now;
    } else {
        post(attempt->second, JobNote::Verb::forget, now);
        attempts_.erase(attempt);
    }
}

void OwnedJobs::end(JobId id, base::Instant now) {
    const auto found = jobs_.find(id);
    if (found == jobs_.end()) {
        return;
    }
    if (OwnedJob& job = found->second; job.attempt != 0) {
        end_attempt(job, !peers_.is_sound(attempts_.at(job.attempt).machine), now);
    } else if (requeued_.erase(id) == 0) {
        withdrawn_.insert(id);
    }
    by_request_.erase({found->second.request.key().hash(), id});
    jobs_.erase(found);
}

void OwnedJobs::count_loss(const OwnedJob& job, bool runs_again, const std::string& why) {
    const std::string& service = job.request.service;
    if (totals_.size() < totals_max || totals_.contains(service)) {
        ++(runs_again ? totals_[service].reruns : totals_[service].lost);
    }
    ++losses_[{runs_again ? "job rerun" : "job lost", service, job.lost_workers.back(), why}];
}

void OwnedJobs::lose(JobId id, const std::string& why, bool is_silent, base::Instant now) {
    OwnedJob& job = jobs_.at(id);
    const SentAttempt& attempt = attempts_.at(job.attempt);
    job.lost_workers.push_back(attempt.worker.empty()
                                   ? attempt.machine
                                   : envelope::make_address(attempt.worker, attempt.machine));
    const std::string reporter = is_silent ? "" : attempt.machine;
    end_attempt(job, is_silent, now);
    requeued_.insert(id);
    const bool runs_again = job.body != nullptr && job.lost_workers.size() <= job.reruns &&
                            !job.is_cancelled && !job.has_timed_out;
    count_loss(job, runs_again, why);
    if (!runs_again) {
        fail(id, Refusal::link_lost,
             job.reruns == 0 ? why : losses_of(job) + ". The last time, " + why, now, reporter);
    }
}

KeptAnswer OwnedJobs::outcome_of(JobId id, const OwnedJob& job) const {
    return {.tag = {id, id, peers_.options().machine},
            .service = job.request.service,
            .is_protected = job.request.is_protected,
            .loss_timeout = job.loss_timeout,
            .machine = job.receiver};
}

void OwnedJobs::fail(JobId id, Refusal refusal, std::string why, base::Instant now,
                     const std::string& at) {
    const OwnedJob job = jobs_.at(id);
    end(id, now);
    answers_.keep_error(outcome_of(id, job), job.request.answer_to, job.request.id,
                        {std::string(refusal_code(refusal)), std::move(why),
                         at.empty() ? peers_.options().machine : at, job.request.service},
                        now);
}

// No error may say that a job has not started, if an earlier attempt has.
void OwnedJobs::on_refused(JobId id, KeptAnswer& outcome, envelope::ErrorFields& error,
                           base::Instant now) {
    const auto found = jobs_.find(id);
    if (found == jobs_.end()) {
        return;
    }
    const OwnedJob& job = found->second;
    outcome = outcome_of(id, job);
    if (!job.lost_workers.empty()) {
        count_loss(job, false, "no other worker has taken it");
        error.message = losses_of(job) + ", and no other one has taken it (" + error.code + ")";
        if (error.code != refusal_code(Refusal::timeout)) {
            error.code = refusal_code(Refusal::link_lost);
        }
    }
    end(id, now);
}

JobId OwnedJobs::find_running(const envelope::RequestKey& request) const {
    const std::uint64_t hash = request.hash();
    for (auto one = by_request_.lower_bound({hash, 0});
         one != by_request_.end() && one->first == hash; ++one) {
        if (const OwnedJob& job = jobs_.at(one->second);
            job.attempt != 0 && job.request.key() == request) {
            return one->second;
        }
    }
    return 0;
}

void OwnedJobs::cancel(JobId id, base::Instant now) {
    OwnedJob& job = jobs_.at(id);
    job.is_cancelled = true;
    post(attempts_.at(job.attempt), JobNote::Verb::cancel, now);
}

bool OwnedJobs::has_caller(const OwnedJob& job, base::Instant now) const {
    const envelope::Address caller = envelope::split_address(job.request.answer_to);
    if (caller.machine != peers_.options().machine ||
        !caller.service.starts_with(envelope::client_prefix)) {
        return true;
    }
    const Connection* client = connections_.find_client(caller.service);
    return client != nullptr ? client->terminal.up()
                             : peers_.availability().awaits({caller.service, {}}, now);
}

base::Instant OwnedJobs::review(bool is_beat, base::Instant now) {
    using enum JobNote::Verb;
    std::erase_if(attempts_, [&](const auto& one) {
        const SentAttempt& attempt = one.second;
        return attempt.is_presumed_lost &&
               (now - attempt.heard_at >= JobPeers::absence_max ||
                (!jobs_.contains(attempt.ticket.job) && is_forgotten(attempt.machine, peers_)));
    });
    base::Instant next = base::never;
    std::vector<JobId> silent;
    std::vector<JobId> excluded;
    for (auto& [id, attempt] : attempts_) {
        if (attempt.is_presumed_lost) {
            if (is_beat && peers_.is_reachable(attempt.machine)) {
                post(attempt, search, now);
            }
            continue;
        }
        const OwnedJob& job = jobs_.at(attempt.ticket.job);
        if (!job.is_cancelled && !has_caller(job, now)) {
            this->cancel(attempt.ticket.job, now);
        } else if (is_beat) {
            post(attempt, job.is_cancelled ? JobNote::Verb::cancel : query, now);
        }
        if (!peers_.is_sound(attempt.machine)) {
            attempt.due_at = std::min(attempt.due_at, now + 2 * JobPeers::beat_interval);
        }
        // If this machine is the one that is offline, a hairpin goes on without it.
        if (job.request.is_hairpin() && now - attempt.heard_at < JobPeers::absence_max &&
            peers_.is_cut_off_from(job.request.answer_to)) {
            attempt.offline_at = now;
        }
        const base::Instant lost_at =
            peers_.availability()
                .of({{}, attempt.machine},
                    {.kind = Waiter::Kind::running_job,
                     .since = attempt.heard_at,
                     .timeout = job.loss_timeout,
                     .offline_at = std::max(attempt.offline_at, peers_.paused_at())},
                    now)
                .until;
        if (now >= lost_at) {
            silent.push_back(attempt.ticket.job);
        } else if (is_beat && is_excluded(peers_, attempt)) {
            excluded.push_back(attempt.ticket.job);
        } else {
            next = std::min(next, lost_at);
        }
    }
    for (const JobId id : excluded) {
        lose(id, "its worker's machine may no longer offer the service", false, now);
    }
    for (const JobId id : silent) {
        const std::string& machine = attempts_.at(jobs_.at(id).attempt).machine;
        const std::string why = "its worker's machine, " + machine + ", is gone";
        lose(id, peers_.availability().machines().explain(why, machine, now), true, now);
    }
    return next;
}

OwnedJobs::Changes OwnedJobs::take_changes(base::Instant now) {
    Changes changes{std::exchange(withdrawn_, {}), {}};
    for (const JobId id : std::exchange(requeued_, {})) {
        OwnedJob& job = jobs_.at(id);
        WaitingQueue::Entry entry{{}, {}, job.body, job.sent_at};
        Transit& transit = entry.transit;
        transit.from = job.from;
        transit.flags = job.flags;
        transit.hops = job.hops;
        transit.body = *job.body;
        transit.arrived = job.arrived;
        transit.is_protected = job.request.is_protected;
        transit.job_role = JobRole::owned;
        transit.job = id;
        entry.ready(now);
        // The time at a worker counts against the caller's timeout, but is no time in the queue.
        job.wait_left -= transit.view.timeout_at != 0 ? now - job.sent_at : base::Duration{};
        transit.expires = now + job.wait_left;
        job.sent_at = entry.since = now;
        changes.requeued.push_back(std::move(entry));
    }
    return changes;
}

std::vector<base::Report> OwnedJobs::take_reports() {
    std::vector<base::Report> reports;
    for (const auto& [loss, count] : std::exchange(losses_, {})) {
        const bool is_routine =
            loss.event == "job rerun" && peers_.availability().machines().is_ephemeral(
                                             loss.worker.substr(loss.worker.find('@') + 1));
        reports.push_back({is_routine ? base::Report::Level::info : base::Report::Level::warning,
                           loss.event,
                           {{"service", loss.service},
                            {"worker", loss.worker},
                            {"count", std::to_string(count)},
                            {"why", loss.why}}});
    }
    return reports;
}

void OwnedJobs::restore(Stored stored, base::Duration shift, base::Instant now) {
    attempts_ = std::move(stored.attempts);
    jobs_ = std::move(stored.jobs);
    std::erase_if(jobs_, [this](const auto& one) {
        const OwnedJob& job = one.second;
        return job.attempt == 0 ? job.body == nullptr : !attempts_.contains(job.attempt);
    });
    for (auto& [id, attempt] : attempts_) {
        const auto job = jobs_.find(attempt.ticket.job);
        attempt.is_presumed_lost = job == jobs_.end() || job->second.attempt != id;
        attempt.heard_at = attempt.due_at = now;
    }
    for (auto& [id, job] : jobs_) {
        job.arrived += shift;
        job.sent_at += shift;
        job.from = 0;
        by_request_.emplace(job.request.key().hash(), id);
        if (job.attempt != 0) {
            bytes_ += body_size_of(job);
        } else {
            requeued_.insert(id);
        }
    }
}

}  // namespace jetway::router
