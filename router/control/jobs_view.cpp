// The jobs in the answer to `pools`. A job's owner lists it. Its worker's router does so only if the
// owner is gone. No JobId may appear here, because its holder can end the job.
#include "router/control/jobs_view.h"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace jetway::router {

namespace {

struct ListedJob {
    JobRequest request;
    std::string_view state;
    base::Instant since;
    std::uint64_t attempt = 1;
    std::string_view machine{};  // of the worker
    std::string worker{};
};

class JobList {
public:
    static constexpr std::size_t size_max = 1'000;

    JobList(std::string_view service, base::Instant now) : service_(service), now_(now) {}

    // Returns true if a job of this pool shall be added. It counts those that find no room.
    bool admits(std::string_view service) {
        return (service_.empty() || service == service_) && ++count_ <= size_max;
    }

    void add(const ListedJob& job) {
        const JobRequest& request = job.request;
        const base::Result<envelope::Json> id = envelope::to_json(request.id);
        rows_.push_back({{"service", request.service},
                         {"caller", request.source},
                         {"id", id ? *id : envelope::Json()},
                         {"receiver", request.is_hairpin() ? request.answer_to : std::string()},
                         {"state", job.state},
                         {"workerMachineId", job.machine},
                         {"worker", job.worker},
                         {"ageMs", base::to_microseconds(now_ - std::min(job.since, now_)) / 1'000},
                         {"attempt", job.attempt}});
    }

    envelope::Json take_rows() { return std::move(rows_); }
    std::size_t left_out() const { return count_ - std::min(count_, size_max); }

private:
    std::string_view service_;
    base::Instant now_;
    envelope::Json rows_ = envelope::Json::array();
    std::size_t count_ = 0;
};

// A worker that has outlived its router may know a job only by alias_of() its JobId.
JobRequest without_alias(JobRequest request) {
    constexpr std::string_view prefix = "job-";
    constexpr std::size_t digits_min = 10;
    const std::size_t at = base::as_text(request.id).find(prefix);
    if (at != std::string_view::npos && request.id.size() >= at + prefix.size() + digits_min) {
        request.id.clear();
    }
    return request;
}

std::string_view state_at_worker(const JobKeeper& keeper, std::string_view machine) {
    return keeper.peers().is_sound(machine) ? "running" : "worker unreachable";
}

void list_owned_jobs(const JobKeeper& keeper, JobList& jobs) {
    for (const auto& [id, job] : keeper.owned().jobs()) {
        if (job.attempt != 0 && jobs.admits(job.request.service)) {
            const SentAttempt& sent = keeper.owned().attempts().at(job.attempt);
            const bool is_in_transit = sent.is_in_transit && keeper.peers().is_sound(sent.machine);
            jobs.add({job.request,
                      is_in_transit ? "in transit" : state_at_worker(keeper, sent.machine),
                      job.arrived, sent.ticket.number, sent.machine, sent.worker});
        }
    }
}

// An owner doesn't know that an answer is kept here, and learns the worker's name late. `attempts`
// gets these facts.
void list_attempts(const RouterState& router, JobList& jobs, JobList& attempts) {
    const JobKeeper& keeper = router.farm.jobs();
    for (const auto& [id, attempt] : keeper.attempts().all()) {
        const JobRequest& request = attempt.request;
        const KeptAnswer* answer = keeper.answers().find(id);
        const base::Bytes worker_id = attempt.worker_id();
        const PoolJob* running =
            attempt.state == JobNote::Verb::running
                ? router.farm.pools().running().jobs().find({request.answer_to, worker_id})
                : nullptr;
        const bool has_owner = !attempt.is_disowned && keeper.peers().is_reachable(request.owner());
        JobList& list = has_owner ? attempts : jobs;
        if ((answer != nullptr || running != nullptr) && list.admits(request.service)) {
            list.add({request, answer != nullptr ? "answer kept" : "running",
                      answer != nullptr ? answer->kept_at : running->began, attempt.ticket.number,
                      router.options.machine,
                      attempt.state == JobNote::Verb::lost ? std::string() : attempt.text});
        }
    }
}

void list_jobs_without_ticket(const RouterState& router, JobList& jobs) {
    router.farm.pools().running().jobs().for_each([&](const PoolJob& job) {
        const MachineEntry* machine = router.forwarding.table().machine(job.machine);
        const bool is_listed_there = machine != nullptr && !machine->self && machine->reachable();
        if (job.attempt == 0 && !job.is_watched && !is_listed_there && jobs.admits(job.service)) {
            jobs.add({without_alias({job.service, job.source, job.answer_to, job.id}),
                      state_at_worker(router.farm.jobs(), job.machine), job.began, 1, job.machine,
                      router.terminal_name(job.worker)});
        }
    });
}

// These are the router's own errors, and unclaimed answers. Only their receiver is known.
void list_answers_without_attempt(const JobKeeper& keeper, JobList& jobs) {
    for (const auto& [id, answer] : keeper.answers().all()) {
        if (!keeper.attempts().all().contains(id) && jobs.admits(answer.service)) {
            envelope::EnvelopeView view;
            envelope::read_envelope(*answer.body, view);
            jobs.add({without_alias({.service = answer.service,
                                     .answer_to = std::string(view.destination),
                                     .id = {view.in_reply_to.begin(), view.in_reply_to.end()}}),
                      "answer kept", answer.kept_at});
        }
    }
}

void list_waiting_jobs(const WorkerPools& pools, JobList& jobs) {
    const auto& owned = pools.keeper().owned().jobs();
    pools.for_each_waiting([&](const std::string& service, const WaitingQueue::Entry& entry) {
        if (jobs.admits(service)) {
            const auto before = owned.find(entry.transit.job.id);
            jobs.add({JobRequest::of(entry.view(), service, false), "waiting",
                      entry.transit.arrived,
                      before != owned.end() ? before->second.lost_workers.size() + 1 : 1});
        }
    });
}

}  // namespace

envelope::Json jobs_json(const RouterState& router, std::string_view service) {
    JobList jobs(service, router.now);
    JobList attempts(service, router.now);
    list_owned_jobs(router.farm.jobs(), jobs);
    list_attempts(router, jobs, attempts);
    list_jobs_without_ticket(router, jobs);
    list_answers_without_attempt(router.farm.jobs(), jobs);
    list_waiting_jobs(router.farm.pools(), jobs);
    return {{"jobs", jobs.take_rows()},
            {"jobsLeftOut", jobs.left_out()},
            {"attempts", attempts.take_rows()}};
}

}  // namespace jetway::router
