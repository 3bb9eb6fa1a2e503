#include "router/pools/placement.h"

#include <algorithm>

namespace jetway::router {

namespace {

// The lowest rank is the best.
std::pair<bool, std::ptrdiff_t> rank_of(const OwnedJob& job, const MachineEntry& machine,
                                        const PoolWorkers& workers) {
    const auto is_there = [&machine](std::string_view worker) {
        return worker.substr(worker.find('@') + 1) == machine.name;
    };
    return {!workers.has_good_worker(machine), std::ranges::count_if(job.lost_workers, is_there) +
                                                   std::ranges::count_if(job.unreached, is_there)};
}

bool has_job_that_runs_apart(const OwnedJobs& owned, const std::string& machine,
                             const std::string& service) {
    return std::ranges::any_of(owned.attempts(), [&](const auto& one) {
        const SentAttempt& attempt = one.second;
        return attempt.ticket.number > 1 && !attempt.is_presumed_lost && !attempt.has_finished &&
               attempt.machine == machine && attempt.request.service == service &&
               owned.jobs().at(attempt.ticket.job).runs_apart;
    });
}

}  // namespace

std::optional<std::size_t> choose_job(const WaitingQueue& queue, const MachineEntry& machine,
                                      const PoolWorkers& workers, const OwnedJobs& owned,
                                      const std::function<bool(const std::string&)>& is_closed) {
    std::optional<bool> is_taken;
    for (std::size_t i = 0; i < queue.size(); ++i) {
        const auto known = owned.jobs().find(queue.entries()[i].transit.job);
        if (known == owned.jobs().end()) {
            return i;
        }
        const OwnedJob& job = known->second;
        if (job.runs_apart && !is_taken) {
            is_taken = has_job_that_runs_apart(owned, machine.name, job.request.service);
        }
        const auto is_better = [&,
                                rank = rank_of(job, machine, workers)](const MachineEntry* other) {
            return rank_of(job, *other, workers) < rank && !is_closed(other->name);
        };
        if (!(job.runs_apart && is_taken.value_or(false)) &&
            std::ranges::none_of(workers.machines(), is_better)) {
            return i;
        }
    }
    return std::nullopt;
}

}  // namespace jetway::router
