// TransferTimes: estimates how long a job needs to reach each machine. It times *probes*, which are
// padded notes that the other router answers at once, and adds the jobs that are still under way.
//
// An empty probe finds the round trip. Then the size grows from 8 KiB to at most 128 KiB, but only
// while the probes pass quickly. So a slow link carries few of their bytes.
//
// Left to others: OwnedJobs sends the probes, and WorkerPools compares the estimates.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.h"
#include "router/jobs/job_wire.h"

namespace jetway::router {

class TransferTimes {
public:
    // False if even a slow link carries so many bytes in that time, or if they are few.
    static bool may_exceed(std::size_t bytes, base::Duration time);

    // Returns the size of the next probe for a job of `bytes`, if one is due.
    std::optional<std::size_t> next_probe(std::string_view machine, std::size_t bytes,
                                          base::Instant now) const;
    void on_probe_sent(const std::string& machine, JobId id, std::size_t bytes, base::Instant now);
    void on_reply(std::string_view machine, JobId id, base::Instant now);
    void on_job_sent(std::string_view machine, std::size_t bytes, base::Instant now);

    bool is_measured(std::string_view machine, std::size_t bytes, base::Instant now) const;
    // Until the machine is measured, this is a lower bound.
    base::Duration estimate(std::string_view machine, std::size_t bytes, base::Instant now) const;

private:
    // The latest one to a machine.
    struct Probe {
        JobId id = 0;
        std::size_t bytes = 0;
        base::Instant sent_at{};
        base::Instant answered_at = base::never;
        base::Instant expires{};
        base::Duration round_trip = base::Duration::max();  // the shortest of this series
        base::Instant busy_until{};                         // with the jobs that have followed it

        base::Duration transfer_time(base::Instant now) const;
    };

    const Probe* find(std::string_view machine, base::Instant now) const;

    std::map<std::string, Probe, std::less<>> probes_;  // by machine
};

}  // namespace jetway::router
