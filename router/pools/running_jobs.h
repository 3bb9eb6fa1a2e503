// RunningJobs: the jobs that this machine's workers have, from their start to their answer. After a
// graceful restart, it waits for each job's worker to connect again.
//
// Left to JobKeeper and UnownedJobs: watching the router at a job's other end.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "envelope/work.h"
#include "router/jobs/pool_jobs.h"
#include "router/pools/worker_breakers.h"
#include "router/pools/worker_records.h"
#include "router/table/availability.h"
#include "router/transit/transit.h"

namespace jetway::router {

class RunningJobs {
public:
    class Actions {
    public:
        virtual ~Actions() = default;
        // Tells the caller that no answer will come.
        virtual void fail_job(const PoolJob& job, std::string_view why, base::Instant now) = 0;
        // The worker has not answered long after the job's deadline.
        virtual void expire_job(const PoolJob& job, base::Instant now) = 0;
        // Tells the worker that no answer is wanted.
        virtual void cancel_job(const PoolJob& job, base::Instant now) = 0;
    };

    // All of these must outlive this object.
    RunningJobs(const Options& options, const ConnectionTable& connections, const RouteTable& table,
                const Availability& availability, Actions& actions)
        : options_(options),
          connections_(connections),
          table_(table),
          availability_(availability),
          actions_(actions),
          breakers_(table) {}

    // Call it before a job is sent. `worker` is null unless `machine` is this one. Returns false if
    // too many jobs run.
    bool begin(const Transit& job, const ServiceEntry& service, const MachineEntry& machine,
               const Offer* worker, base::Instant now);
    // Forgets a job that has not started after all.
    std::optional<PoolJob> withdraw(const envelope::RequestKey& request, TerminalId worker) {
        return jobs_.end(request, worker);
    }
    // Returns true if the answer has ended a job. It sets the role of a worker's answer.
    bool on_answer(Transit& answer, base::Instant now);

    void on_client_ended(const Connection& client, base::Instant now);

    // Gives a client without a session the jobs that its process had before the restart.
    void on_attached(const Connection& worker, const std::string& service, base::Instant now);
    // Takes the jobs that a client has when it connects again.
    void on_report(const Connection& worker, const std::vector<envelope::WorkReport::Job>& reported,
                   base::Instant now);

    // These two carry the jobs over a restart. The times of the jobs are moved by `shift`.
    std::vector<PoolJob> take_all();
    void restore(std::vector<PoolJob> jobs, base::Duration shift, base::Instant now);

    // Sets who tells whether a process exists. A worker can be too busy to connect again.
    void set_process_check(std::function<bool(std::int64_t pid)> exists) {
        process_exists_ = std::move(exists);
    }

    // Ends the jobs whose worker or caller is gone. The route table must be up to date.
    void settle(base::Instant now);
    base::Instant next_deadline() const;
    bool empty() const { return jobs_.size() == 0 && breakers_.empty() && !records_.has_changes(); }

    PoolJobs& jobs() { return jobs_; }
    const PoolJobs& jobs() const { return jobs_; }
    WorkerBreakers& breakers() { return breakers_; }
    WorkerRecords& records() { return records_; }
    const WorkerRecords& records() const { return records_; }

private:
    void count_time(const PoolJob& job, base::Instant now) const;
    bool may_be_unclaimed(const Transit& answer) const;
    void settle_ended_clients(base::Instant now);

    void settle_overdue(base::Instant now);
    void settle_restored(base::Instant now);

    const Options& options_;
    const ConnectionTable& connections_;
    const RouteTable& table_;
    const Availability& availability_;
    Actions& actions_;
    std::function<bool(std::int64_t pid)> process_exists_;
    PoolJobs jobs_;
    WorkerBreakers breakers_;
    WorkerRecords records_;
    std::set<TerminalId> ended_;             // clients, since the last settle()
    std::set<std::string> ended_addresses_;  // of the same
    base::Instant sweep_at_{};

    base::Instant restore_deadline_ = base::never;  // for the clients of the router before
    bool has_settled_callers_ = false;
};

}  // namespace jetway::router
