#include "router/pools/placement.h"

#include <algorithm>

#include "router/guards/confinement.h"

namespace jetway::router {

namespace {

std::string_view machine_of(std::string_view worker) {
    return worker.substr(worker.find('@') + 1);
}

// The lowest rank is the best. One failed transfer doesn't count, because a change of paths can cause it.
std::pair<bool, std::ptrdiff_t> rank_of(const OwnedJob& job, const MachineEntry& machine,
                                        const PoolWorkers& workers) {
    const auto is_there = [&machine](std::string_view worker) {
        return machine_of(worker) == machine.name;
    };
    return {!workers.has_good_worker(machine),
            std::ranges::count_if(job.lost_workers, is_there) +
                std::ranges::count_if(job.unreached, is_there) / 2};
}

// The workers that the reruns at one machine have lost before.
struct Losses {
    std::set<std::string> of_all;
    std::set<std::string> of_those_apart;
};

Losses losses_of_reruns(const OwnedJobs& owned, const std::string& machine) {
    Losses losses;
    for (const auto& [id, attempt] : owned.attempts()) {
        if (attempt.ticket.number > 1 && !attempt.is_presumed_lost && !attempt.has_finished &&
            attempt.machine == machine) {
            const OwnedJob& job = owned.jobs().at(attempt.ticket.job);
            losses.of_all.insert(job.lost_workers.begin(), job.lost_workers.end());
            if (job.runs_apart) {
                losses.of_those_apart.insert(job.lost_workers.begin(), job.lost_workers.end());
            }
        }
    }
    return losses;
}

// If a job was lost before its worker was known, only its machine is.
bool was_lost_with(const OwnedJob& job, const std::set<std::string>& workers) {
    return std::ranges::any_of(job.lost_workers, [&workers](const std::string& own) {
        return std::ranges::any_of(workers, [&own](const std::string& other) {
            return own == other || machine_of(own) == other || own == machine_of(other);
        });
    });
}

}  // namespace

std::optional<std::size_t> choose_job(const WaitingQueue& queue, const MachineEntry& machine,
                                      const PoolWorkers& workers, const OwnedJobs& owned,
                                      const Options& options,
                                      const std::function<bool(const std::string&)>& is_closed) {
    std::optional<Losses> losses;
    for (std::size_t i = 0; i < queue.size(); ++i) {
        const auto can_answer = [&](const MachineEntry* one) {
            return !one->is_confined ||
                   !why_no_hairpin(options, queue.entries()[i].view(), one->name);
        };
        if (workers.machines().size() > 1 && !can_answer(&machine) &&
            std::ranges::any_of(workers.machines(), can_answer)) {
            continue;
        }
        const auto known = owned.jobs().find(queue.entries()[i].transit.job.id);
        if (known == owned.jobs().end()) {
            return i;
        }
        const OwnedJob& job = known->second;
        if (!losses) {
            losses = losses_of_reruns(owned, machine.name);
        }
        const auto is_better = [&,
                                rank = rank_of(job, machine, workers)](const MachineEntry* other) {
            return rank_of(job, *other, workers) < rank && !is_closed(other->name) &&
                   can_answer(other);
        };
        if (!was_lost_with(job, job.runs_apart ? losses->of_all : losses->of_those_apart) &&
            std::ranges::none_of(workers.machines(), is_better)) {
            return i;
        }
    }
    return std::nullopt;
}

}  // namespace jetway::router
