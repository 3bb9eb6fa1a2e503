// TransferTimes: estimates how long a job needs to reach each machine. It times a *probe*, which is
// a padded note that the other router answers at once, and adds the jobs that are still under way.
//
// Promises: a machine gets at most one probe a minute, and the probe is smaller than the job.
// Left to others: OwnedJobs sends the probes, and WorkerPools compares the estimates.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/time.h"
#include "router/jobs/job_wire.h"

namespace jetway::router {

class TransferTimes {
public:
    // False if even a slow link carries so many bytes in that time.
    static bool may_exceed(std::size_t bytes, base::Duration time);

    // Returns the size of the probe that a job of `bytes` calls for, or 0 if none is due.
    std::size_t probe_bytes(std::string_view machine, std::size_t bytes, base::Instant now) const;
    void on_probe_sent(const std::string& machine, JobId id, std::size_t bytes, base::Instant now);
    void on_reply(std::string_view machine, JobId id, base::Instant now);
    void on_job_sent(std::string_view machine, std::size_t bytes, base::Instant now);

    bool is_measured(std::string_view machine, base::Instant now) const;
    // Until the machine is measured, this is a lower bound.
    base::Duration estimate(std::string_view machine, std::size_t bytes, base::Instant now) const;

private:
    struct Probe {
        JobId id = 0;
        std::size_t bytes = 0;
        base::Instant sent_at{};
        base::Instant answered_at = base::never;
        base::Instant busy_until{};  // with the jobs that have followed it
    };

    const Probe* find(std::string_view machine, base::Instant now) const;

    std::map<std::string, Probe, std::less<>> probes_;  // by machine
};

}  // namespace jetway::router
