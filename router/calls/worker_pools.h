// WorkerPools: the policy `pool`. A job waits at its caller's router until a worker has a free slot,
// and only then is it bound to a machine (docs/protocol.md, "Worker pools").
//
//   caller's router                          worker's router
//        ── pool-want: n jobs wait ─────────►
//        ◄─ pool-grant: one slot is yours ───    the machines that want take turns
//        ── the job, or pool-decline ───────►
//
// Promises: a worker never gets more jobs than it has slots. A job that arrives without a grant
// waits at the worker's router. Lost notices cost time, never a job: wants are repeated, and wants
// and grants expire.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "envelope/call.h"
#include "router/calls/pool_jobs.h"
#include "router/connections/counters.h"
#include "router/forwarding/transit.h"
#include "router/table/returning.h"
#include "router/table/route_table.h"

namespace jetway::router {

struct PoolNotice {
    std::string_view code;
    std::string_view machine;  // the other one
    std::string_view pool;     // a service, or `?capability`
    std::uint64_t jobs = 0;    // that wait
};

class WorkerPools {
public:
    // Takes the jobs that leave the queues.
    class Jobs {
    public:
        virtual ~Jobs() = default;
        // `worker` is 0 unless `machine` is this one.
        virtual void send_job(Transit& job, const MachineEntry& machine, TerminalId worker,
                              base::Instant now) = 0;
        virtual void refuse_job(Transit& job, Refusal refusal, std::string_view why,
                                base::Instant now) = 0;
    };
    class Actions {
    public:
        virtual ~Actions() = default;
        virtual void send_notice(const PoolNotice& notice, base::Instant now) = 0;
        // Tells the caller that no answer will come.
        virtual void fail_job(const PoolJob& job, std::string_view why, base::Instant now) = 0;
        // Tells the worker that no answer is wanted.
        virtual void cancel_job(const PoolJob& job, base::Instant now) = 0;
    };

    // All of these must outlive this object.
    WorkerPools(const Options& options, const ConnectionTable& connections,
                const Destinations& destinations, const Returning& returning, Jobs& outlet,
                Actions& actions)
        : options_(options),
          connections_(connections),
          destinations_(destinations),
          returning_(returning),
          outlet_(outlet),
          actions_(actions) {}

    // Queues a job, or refuses it. With `is_bound_here`, only workers of this machine get it.
    void add(Transit& job, const Destination& to, bool is_bound_here, base::Instant now);
    void on_notice(const PoolNotice& notice, base::Instant now);
    void note_answer(const Transit& answer);
    void on_client_ended(const Connection& client);
    void on_table_changed() { has_new_table_ = !empty(); }

    // `request.address` is its source. Both return false if they don't know the request.
    bool cancel(const envelope::Cancel& request, base::Instant now);
    bool drop_waiting(const envelope::Cancel& request, base::Instant now);

    // Sends what is due. The route table must be up to date.
    void turn(base::Instant now);
    // Refuses the jobs that wait, and all later ones.
    void stop(base::Instant now);

    base::Instant next_deadline() const {
        return empty() ? base::never : has_news_ ? base::Instant{} : next_turn_;
    }
    bool empty() const { return pools_.empty() && jobs_.size() == 0; }
    std::size_t waiting() const { return waiting_; }

private:
    // A machine whose jobs wait for the workers here.
    struct Want {
        std::string machine;
        std::uint64_t jobs = 0;
        base::Instant expires{};
    };
    struct Grant {
        std::string machine;
        base::Instant expires{};
    };
    struct Pool {
        // As the callers' router.
        WaitingQueue unbound;
        std::map<std::string, std::uint64_t, std::less<>> asked;  // how many grants may still come
        std::deque<std::string> granted;  // machines that hold a slot for us
        std::size_t fan_out = 0;          // how many machines to ask
        base::Instant ask_more_at{};
        base::Instant ask_again_at{};
        base::Instant orphaned_at = base::never;  // since when it has no worker
        // As the workers' router.
        WaitingQueue bound;
        std::deque<Want> wants;  // in turn; this machine is among them
        std::deque<Grant> grants;
        std::size_t turn = 0;

        bool is_idle() const {
            return unbound.size() + bound.size() == 0 && asked.empty() && wants.empty() &&
                   grants.empty();
        }
    };
    using Entries = std::deque<WaitingQueue::Entry>;

    // worker_pools.cpp
    void serve(const std::string& name, Pool& pool, base::Instant now);
    void send_next(WaitingQueue& queue, const Destination& to, const MachineEntry& machine,
                   TerminalId worker, base::Instant now);
    void refuse_all(Entries jobs, Refusal refusal, std::string_view why, base::Instant now);
    void settle_jobs(base::Instant now);
    bool has_lost_far_end(const PoolJob& job, base::Instant now);
    void wake_at(base::Instant when) { next_turn_ = std::min(next_turn_, when); }
    const RouteTable& table() const { return destinations_.table(); }
    // worker_pools_slots.cpp
    std::vector<const MachineEntry*> machines_of(const Destination& to) const;
    std::vector<TerminalId> free_slots(const Destination& to, std::size_t turn,
                                       std::size_t wanted) const;
    void use_grants(const std::string& name, Pool& pool, const Destination& to, base::Instant now);
    void fill_slots(const std::string& name, Pool& pool, const Destination& to, base::Instant now);
    void ask(const std::string& name, Pool& pool, const Destination& to, base::Instant now);
    void refuse_orphans(Pool& pool, const Destination& to, base::Instant now);

    const Options& options_;
    const ConnectionTable& connections_;
    const Destinations& destinations_;
    const Returning& returning_;
    Jobs& outlet_;
    Actions& actions_;
    std::map<std::string, Pool, std::less<>> pools_;
    PoolJobs jobs_;
    std::set<TerminalId> ended_;             // clients, since the last turn
    std::set<std::string> ended_addresses_;  // of the same
    std::size_t waiting_ = 0;
    base::Instant next_turn_{};
    base::Instant sweep_at_{};
    base::Instant return_deadline_ = base::never;  // of the first far end that may come back
    bool has_news_ = false;
    bool has_new_table_ = false;
    bool is_stopped_ = false;
};

}  // namespace jetway::router
