// Farm: the job farm as the rest of the router sees it. It implements the core's JobHooks, and tells
// LocalServices which workers fail, or are awaited.
//
// Left to others: WorkerPools keeps the jobs that wait for a slot, RunningJobs those at this machine's
// workers, and JobKeeper gives each job one outcome. Calls writes the errors and notices.
#pragma once

#include "base/report.h"
#include "router/calls/calls.h"
#include "router/pools/job_verdict.h"
#include "router/pools/worker_pools.h"
#include "router/services/local_services.h"

namespace jetway::router {

class Farm final : public JobHooks, private WorkerPools::Actions {
public:
    // The parts of the router that it uses. They must outlive it.
    struct Parts {
        const Options& options;
        const ConnectionTable& connections;
        const Destinations& destinations;
        const Availability& availability;
        services::LocalServices& services;
        Counters& counters;
        Calls& calls;
        Calls::Outlet& outlet;
        std::vector<base::Report>& reports;
    };
    Farm(Parts parts, base::Instant now)
        : of_(parts),
          pools_(of_.options, of_.connections, of_.destinations, of_.availability, of_.outlet,
                 *this, of_.counters, now) {}

    // Call it before each turn of pools(), and then update the route table.
    void mark_failing_workers(base::Instant now);
    void on_worker_left(const std::string& service, base::Instant now);
    void review_awaited_workers(base::Instant now);
    // Adds the pools that hold their senders, and since when.
    void add_holds(std::map<std::string, base::Instant>& held) const;
    // True if nothing waits for the end of a turn.
    bool is_idle() const { return pools_.empty() && jobs().is_idle(); }

    WorkerPools& pools() { return pools_; }
    const WorkerPools& pools() const { return pools_; }
    JobKeeper& jobs() { return pools_.keeper(); }
    const JobKeeper& jobs() const { return pools_.keeper(); }

    bool take_request(Transit& transit, const Destination& to, const Decision& decision,
                      base::Instant now) override;
    bool take_answer(Transit& answer, base::Instant now) override;
    bool take_notice(const Transit& transit, const envelope::ErrorFields& error,
                     base::Instant now) override;
    void watch(const RequestNotice& notice, const Transit& transit, base::Instant now) override;
    bool take_cancel(const envelope::Cancel& request, base::Instant now) override {
        return pools_.cancel(request, now);
    }
    bool drop_waiting(const envelope::Cancel& request, base::Instant now) override {
        return pools_.drop_waiting(request, now);
    }
    bool admit_tagged(Transit& transit, std::shared_ptr<base::Bytes>& body,
                      base::Instant now) override {
        return jobs().on_tagged(transit, body, now);
    }

    bool absorbs(const Transit& transit, Refusal refusal, std::string_view why,
                 base::Instant now) override {
        return jobs().absorbs(transit, refusal, why, now);
    }
    bool take_error(const Transit& transit, std::string_view to, envelope::ErrorFields& error,
                    base::Instant now) override {
        return jobs().take_error(transit, to, error, now);
    }

    void on_answer(Transit& answer, base::Instant now) override { pools_.note_answer(answer, now); }
    void on_untagged_answer(const Transit& answer, base::Instant now) override {
        jobs().on_untagged_answer(answer, now);
    }
    bool on_forbidden_answer(const Transit& answer, std::string_view why,
                             base::Instant now) override;
    void on_forbidden_notice(const envelope::EnvelopeView& view, base::Instant now) override;
    void on_timed_out(const envelope::RequestKey& request) override {
        jobs().on_timed_out(request);
    }
    bool on_carried(base::ByteView body, base::Instant now) override {
        return jobs().on_carried(body, now);
    }
    void on_table_changed() override { pools_.on_table_changed(); }

    bool is_busy() const override { return !pools_.empty(); }
    std::size_t waiting() const override {
        return pools_.waiting() + jobs().answers().uncounted() + jobs().gate().size();
    }
    bool has_answer_under_way() const override { return jobs().answers().has_one_under_way(); }
    std::optional<Running> running(const envelope::RequestKey& request) const override;
    std::optional<bool> awaits_outcome(const Transit& answer,
                                       const envelope::RequestKey& request) override;
    bool awaits_answer(const envelope::RequestKey& request,
                       std::string_view machine) const override;
    bool owns(const JobMark& job) const override { return jobs().owned().jobs().contains(job.id); }
    std::deque<WaitingQueue::Entry> take_waiting(const WaitingQueue::Filter& is_wanted) override {
        return pools_.take_if(is_wanted);
    }

private:
    // A request to a pool, as this router has got it.
    struct Request;

    bool is_for_pool(const Request& request) const;
    JobFacts::Access access_of(const Request& request, Refused& why) const;
    JobFacts::Workers workers_for(const Request& request, const PoolKey& key,
                                  base::Instant now) const;

    void send_notice(const SlotNotice& notice, base::Instant now) override;
    void send_notice(const RequestNotice& notice, base::Instant now) override {
        of_.calls.send_notice(notice, now);
    }
    void fail_job(const PoolJob& job, std::string_view why, base::Instant now) override;
    void expire_job(const PoolJob& job, base::Instant now) override;
    void cancel_job(const PoolJob& job, base::Instant now) override {
        of_.calls.cancel_at(job.machine, job.service, {job.source, job.id}, now);
    }
    const RouteTable& table() const { return of_.destinations.table(); }

    Parts of_;
    WorkerPools pools_;
};

}  // namespace jetway::router
