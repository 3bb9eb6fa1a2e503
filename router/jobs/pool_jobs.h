// PoolJobs: the unanswered jobs of this machine's workers, and those that this router watches
// without owning them.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"
#include "envelope/request_key.h"
#include "terminal/terminal.h"

namespace jetway::router {

struct PoolJob {
    std::string source{};
    std::string answer_to{};
    base::Bytes id{};  // raw msgpack
    std::string service{};
    std::string machine{};            // of its worker
    std::string far_end{};            // the worker's machine or the caller's, if that is another
    std::uint64_t incarnation = 0;    // of the router there
    terminal::TerminalId worker = 0;  // if that is on this machine
    bool is_protected = false;
    base::Instant expires = base::never;  // then it is forgotten, and its slot is free
    base::Instant began{};
    std::uint32_t version = 0;  // of its worker, if that is on this machine
    // The number of its worker on this machine. After a restart, `worker` is 0 until that is back.
    std::uint64_t client = 0;
    std::int64_t pid = 0;       // of that worker, if known
    bool has_session = false;   // the same
    bool is_watched = false;    // only until the restarting router at `far_end` is back
    std::uint64_t attempt = 0;  // its JobId, if a router owns it
    bool is_unclaimed = false;  // its worker has reported it, and no owner has spoken up
    std::uint64_t job_id = 0;   // of one that is watched, if its router owns it
    base::Instant overdue_at = base::never;  // by the `run_timeout` of its pool
    bool is_hung = false;                    // long after its time, the handler still has it
    bool is_query = false;                   // see router/table/queries.h
    base::Duration renewed_after{};          // its age at the last RENEW

    base::Duration running_time(base::Instant now) const { return now - began - renewed_after; }
    bool is_worker_absent() const { return client != 0 && worker == 0; }
    envelope::RequestKey key() const { return {answer_to, id}; }
};

class PoolJobs {
public:
    static constexpr std::size_t size_max = 65'536;
    // Jobs that a client or another router only speaks of leave room for those that start here.
    static constexpr std::size_t reported_max = size_max / 2;
    static constexpr base::Duration lifetime =
        std::chrono::hours(24);  // of a job without a timeout

    void add(PoolJob job);
    // Removes a job that this answer is for. `worker` has sent it, or is 0 if it comes from afar.
    std::optional<PoolJob> end(const envelope::RequestKey& request, terminal::TerminalId worker);
    const PoolJob* find(const envelope::RequestKey& request) const;
    // Restarts the running time of a job, if this worker has it.
    void renew(const envelope::RequestKey& request, terminal::TerminalId worker, base::Instant now);
    // Gives an unclaimed job to an attempt. Returns nullptr if there is no such job.
    const PoolJob* adopt(const envelope::RequestKey& request, std::string_view source,
                         std::string_view service, std::uint64_t attempt);
    std::vector<PoolJob> take_if(const std::function<bool(const PoolJob&)>& is_wanted);

    // How many slots of a worker are in use.
    std::size_t running(terminal::TerminalId worker, const std::string& service) const;
    bool is_busy(terminal::TerminalId worker) const;
    template <typename Visit>
    void for_each(const Visit& visit) const {
        for (const auto& [hash, job] : jobs_) {
            visit(job);
        }
    }
    std::size_t size() const { return jobs_.size(); }

private:
    using Jobs = std::multimap<std::uint64_t, PoolJob>;  // by the hash of their key
    void release(const PoolJob& job);

    Jobs jobs_;
    std::map<std::pair<terminal::TerminalId, std::string>, std::size_t> running_;
};

}  // namespace jetway::router
