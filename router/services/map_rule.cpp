#include "router/services/map_rule.h"

#include <algorithm>

namespace jetway::services {

namespace {

// An item that was lost so often may be the one that kills its workers.
constexpr std::size_t losses_until_apart = 2;
constexpr base::Duration map_retry_pause = std::chrono::seconds(2);
// The other calls of a dead worker break within this time.
constexpr base::Duration map_loss_pause = std::chrono::milliseconds(500);
// A worker without a call may only be busy with another caller's jobs.
constexpr base::Duration map_worker_memory = std::chrono::minutes(1);
constexpr std::size_t map_workers_max = 4'096;

std::string machine_of_worker(const std::string& worker) {
    return worker.substr(worker.find('@') + 1);
}

bool is_untried(const MapRule::Item& item, const std::string& worker) {
    return std::ranges::count(item.failed_at, machine_of_worker(worker)) == 0 &&
           std::ranges::count(item.excused_at, worker) == 0;
}

}  // namespace

void MapRule::on_joined(const std::string& worker, bool is_failing, base::Instant now) {
    if (workers_.size() >= map_workers_max) {
        std::erase_if(workers_, [](const auto& one) { return one.second.calls == 0; });
        std::erase_if(taken_until_, [now](const auto& one) { return one.second <= now; });
    }
    first_joined_at_ = std::min(first_joined_at_, now);
    Worker& known = workers_[worker];
    ++known.calls;
    known.is_lost = false;
    known.failures_in_row = is_failing ? failures_in_row_max : known.failures_in_row;
}

void MapRule::on_left(const std::string& worker, base::Instant now) {
    Worker& known = workers_.at(worker);
    --known.calls;
    known.expected_until = now + map_worker_memory;
}

bool MapRule::has_sound_worker(const Item& item, base::Instant now) const {
    return std::ranges::any_of(workers_, [&](const auto& one) {
        const auto& [address, known] = one;
        return known.failures_in_row < failures_in_row_max && !known.is_lost &&
               (known.calls > 0 || now < known.expected_until) && is_untried(item, address);
    });
}

bool MapRule::may_run(const Item& item, const std::string& worker, base::Instant now) const {
    if (item.losses >= losses_until_apart) {
        const auto taken = taken_until_.find(machine_of_worker(worker));
        if (taken != taken_until_.end() && now < taken->second) {
            return false;
        }
    }
    if (is_untried(item, worker)) {
        // At the start, the sound workers get time to show up.
        return workers_.at(worker).failures_in_row < failures_in_row_max ||
               now >= first_joined_at_ + map_retry_pause;
    }
    const auto is_better = [&item](const auto& one) {
        return one.second.calls > 0 && one.second.failures_in_row < failures_in_row_max &&
               is_untried(item, one.first);
    };
    return now >= item.retry_at && std::ranges::none_of(workers_, is_better) &&
           (item.excused_at.empty() || !has_sound_worker(item, now));
}

void MapRule::on_placed(const Item& item, const std::string& worker) {
    if (item.losses >= losses_until_apart) {
        taken_until_[machine_of_worker(worker)] = base::never;
    }
}

MapRule::Verdict MapRule::on_ended(Item& item, const std::string& worker, Ending ending,
                                   base::Instant now) {
    if (item.losses >= losses_until_apart) {
        taken_until_.erase(machine_of_worker(worker));
    }
    if (ending == Ending::done) {
        workers_.at(worker).failures_in_row = 0;
        return Verdict::done;
    }
    if (ending == Ending::returned) {
        return Verdict::again;
    }
    if (ending != Ending::lost) {
        return on_failed(item, worker, ending, now);
    }
    workers_.at(worker).is_lost = true;
    base::Instant& taken_until = taken_until_[machine_of_worker(worker)];
    taken_until = std::max(taken_until, now + map_loss_pause);
    ++item.attempt;
    return ++item.losses < options_.losses_max ? Verdict::again : Verdict::failed;
}

MapRule::Verdict MapRule::on_failed(Item& item, const std::string& worker, Ending ending,
                                    base::Instant now) {
    std::size_t& in_row = workers_.at(worker).failures_in_row;
    const bool is_workers_fault =
        ending == Ending::unfit ||
        (ending == Ending::failed && in_row >= failures_in_row_max && has_sound_worker(item, now));
    in_row = ending == Ending::rejected ? 0 : in_row + 1;
    item.attempt += ending == Ending::unfit ? 0 : 1;
    item.retry_at = now + map_retry_pause;
    if (is_workers_fault && std::ranges::count(item.excused_at, worker) == 0) {
        item.excused_at.push_back(worker);
        return Verdict::again;
    }
    item.failed_at.push_back(machine_of_worker(worker));
    return item.failed_at.size() <= options_.retries &&
                   (ending != Ending::rejected || options_.retries_rejected)
               ? Verdict::again
               : Verdict::failed;
}

}  // namespace jetway::services
