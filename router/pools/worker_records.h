// WorkerRecords: how the jobs of this machine's workers have ended. A worker is *failing* when it has
// failed more jobs in a row than its own history makes likely, or when a handler hangs. The catalog
// says so. While the pool has a worker that isn't failing, a failing one gets only trial jobs, with
// growing pauses. One success ends that.
//
// Bad inputs fail everywhere. So they soon make all workers failing, and then none is held back.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "router/jobs/pool_jobs.h"

namespace jetway::router {

class WorkerRecords {
public:
    using Worker = std::pair<terminal::TerminalId, std::string>;  // with its service
    struct Record {
        std::uint64_t finished = 0;  // without a failure
        std::uint64_t failed = 0;
        std::uint64_t unjudged = 0;    // it has ended, but says nothing about its server
        std::uint64_t last_start = 0;  // its number among the starts of all workers
        std::uint64_t failures_in_row = 0;
        std::uint32_t trials = 0;
        bool is_failing = false;
        bool has_failed_trial = false;
        bool only_refuses = false;                     // that row has only statuses of 4xx
        base::Instant first_failure_at = base::never;  // in that row
        base::Instant success_at = base::never;
        base::Instant trial_at{};  // of the next one
        // The part of `finished` with an error code of the service's own. These hold back no job.
        std::uint64_t own_errors = 0;
        std::uint64_t own_errors_in_row = 0;
    };

    // A worker takes over the failures of one that has crashed before it.
    void on_attached(const Worker& worker, base::Instant now);
    void on_start(const Worker& worker, bool is_trial, base::Instant now);
    void on_success(const Worker& worker, base::Instant now);
    void on_own_error(const Worker& worker, base::Instant now);
    void on_failure(const Worker& worker, bool hangs, base::Instant now);
    // The outcome of a request that says nothing about its server. No caller ever gets this code.
    static constexpr const char* unjudged_code = "http-unjudged";
    // For the worker of a server, and a code other than `failed` and `timeout`. A status such as 404 can
    // mean a missing model or a bad request. So it can make the server failing, but fails no trial.
    void on_server_error(const Worker& worker, std::string_view code, base::Instant now);
    // `running` still has the client's jobs.
    void on_ended(terminal::TerminalId client, const PoolJobs& running, base::Instant now);

    const Record& of(const Worker& worker) const;
    bool has_changes() const { return !changes_.empty(); }
    // Returns for some workers whether they are failing now.
    std::map<Worker, bool> take_changes() { return std::exchange(changes_, {}); }

private:
    std::map<Worker, Record> records_;
    std::map<std::string, std::pair<Record, base::Instant>> crashed_;  // by service
    std::map<Worker, bool> changes_;
    std::uint64_t starts_ = 0;
};

}  // namespace jetway::router
