// UnownedJobs: the protocol for jobs that no router owns (docs/protocol.md, "Jobs without an owner").
// These are the jobs whose frame has no room for a ticket, and hairpins whose owner stops.
//
// Routers send no notes about such a job. This class watches the route to its other end.
#pragma once

#include "router/pools/running_jobs.h"

namespace jetway::router {

class UnownedJobs {
public:
    // All of these must outlive this object.
    UnownedJobs(const RouteTable& table, const Availability& availability, PoolJobs& jobs,
                RunningJobs::Actions& actions)
        : table_(table), availability_(availability), jobs_(jobs), actions_(actions) {}

    // Fails a hairpin job if the router of its worker, which stops, doesn't come back.
    void watch(PoolJob job, base::Instant now);

    void on_table_changed() { review_at_ = {}; }
    // From now on, the routes say nothing about the jobs, since this router gives them up.
    void stop() { is_stopped_ = true; }
    // Ends the jobs whose other end is gone. The route table must be up to date.
    void settle(base::Instant now);
    base::Instant next_review() const { return jobs_.size() > 0 ? review_at_ : base::never; }

private:
    enum class FarEnd : std::uint8_t { there, restarted, lost };

    FarEnd far_end_of(const PoolJob& job, base::Instant now);

    const RouteTable& table_;
    const Availability& availability_;
    PoolJobs& jobs_;
    RunningJobs::Actions& actions_;
    base::Instant review_at_{};
    bool is_stopped_ = false;
};

}  // namespace jetway::router
