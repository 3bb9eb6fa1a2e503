#include "router/pools/unowned_jobs.h"

#include <algorithm>

#include "router/pools/pool_workers.h"

namespace jetway::router {

void UnownedJobs::watch(PoolJob job, base::Instant now) {
    if (jobs_.size() < PoolJobs::reported_max) {
        job.is_watched = true;
        job.began = now;
        job.expires = now + PoolJobs::lifetime;
        jobs_.add(std::move(job));
        review_at_ = {};
    }
}

// A machine that a restart has cut off is waited for.
UnownedJobs::FarEnd UnownedJobs::far_end_of(const PoolJob& job, base::Instant now) {
    if (job.far_end.empty() || is_stopped_) {
        return FarEnd::there;
    }
    const MachineEntry* machine = table_.machine(job.far_end);
    if (machine != nullptr && (machine->reachable() || machine->awaited)) {
        if (machine->catalog == nullptr || job.incarnation == 0 ||
            machine->incarnation() == job.incarnation) {
            return FarEnd::there;
        }
        return machine->catalog->continues == job.incarnation ? FarEnd::restarted : FarEnd::lost;
    }
    Waiter waiter{Waiter::Kind::unowned_job, job.began};
    if (job.job_id != 0) {  // an outage may hide the next router
        waiter.timeout = availability_.loss_timeout(availability_.pool_policy(job.service));
    }
    const base::Instant expected = availability_.of({{}, job.far_end}, waiter, now).until;
    if (expected <= now) {
        return FarEnd::lost;
    }
    review_at_ = std::min(review_at_, expected);
    return FarEnd::there;
}

void UnownedJobs::settle(base::Instant now) {
    review_at_ = base::never;
    for (PoolJob& job :
         jobs_.take_if([&](const PoolJob& one) { return far_end_of(one, now) != FarEnd::there; })) {
        if (far_end_of(job, now) == FarEnd::restarted) {
            job.incarnation = table_.machine(job.far_end)->incarnation();
            if (!job.is_watched) {
                jobs_.add(std::move(job));
            }
        } else if (job.client == 0) {
            const std::string why = job.is_watched
                                        ? "the router of " + job.machine +
                                              " has stopped with the job, and was not back in time"
                                        : "its worker's machine, " + job.machine + ", is gone";
            actions_.fail_job(job, availability_.machines().explain(why, job.machine, now), now);
        } else {
            actions_.cancel_job(job, now);
            job.far_end.clear();
            jobs_.add(std::move(job));
        }
    }
}

}  // namespace jetway::router
