// WorkerBreakers: judges the workers of pools at this machine by their answers. Only their own
// router sees every answer, also those to hairpins. It counts the results for `rollout`, too.
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "router/jobs/pool_jobs.h"
#include "router/table/route_table.h"

namespace jetway::router {

class WorkerBreakers {
public:
    enum class Outcome : std::uint8_t { good, failed, worker_ended };
    // The catalog must say this.
    struct Change {
        TerminalId worker = 0;
        std::string service;
        bool is_ejected = false;
    };

    // `table` must outlive this object.
    explicit WorkerBreakers(const RouteTable& table) : table_(table) {}

    void on_outcome(const PoolJob& job, Outcome outcome, base::Instant now);
    // Returns the breakers that have opened, and those that may have a trial by now.
    std::vector<Change> take_changes(base::Instant now);
    base::Instant next_deadline() const { return empty() ? base::never : review_at_; }
    bool empty() const { return open_.empty(); }

private:
    const RouteTable& table_;
    std::set<std::pair<TerminalId, std::string>> open_;
    std::vector<Change> changes_;
    base::Instant review_at_{};
};

}  // namespace jetway::router
