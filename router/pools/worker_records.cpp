#include "router/pools/worker_records.h"

#include <algorithm>
#include <cmath>

namespace jetway::router {

namespace {

constexpr std::uint64_t failures_in_row_min = 5;
constexpr double chance_max = 1e-5;
constexpr base::Duration first_trial_delay = std::chrono::seconds(1);
constexpr std::uint32_t trial_doublings_max = 9;
constexpr base::Duration refused_trial_delay_max = std::chrono::minutes(1);
constexpr base::Duration successor_timeout = std::chrono::minutes(10);
constexpr std::size_t crashed_max = 1'024;

bool is_beyond_chance(const WorkerRecords::Record& record) {
    const auto earlier = static_cast<double>(record.failed - record.failures_in_row);
    const double rate = earlier / (earlier + static_cast<double>(record.finished) + 1);
    return record.failures_in_row >= failures_in_row_min &&
           std::pow(rate, static_cast<double>(record.failures_in_row)) < chance_max;
}

}  // namespace

const WorkerRecords::Record& WorkerRecords::of(const Worker& worker) const {
    static const Record none;
    const auto found = records_.find(worker);
    return found != records_.end() ? found->second : none;
}

void WorkerRecords::on_attached(const Worker& worker, base::Instant now) {
    const auto crashed = crashed_.extract(worker.second);
    if (crashed && now - crashed.mapped().second < successor_timeout) {
        records_[worker] = crashed.mapped().first;
    }
    if (of(worker).is_failing) {
        changes_[worker] = true;
    }
}

void WorkerRecords::on_start(const Worker& worker, bool is_trial, base::Instant now) {
    Record& record = records_[worker];
    record.last_start = ++starts_;
    record.trials = is_trial ? record.trials + 1 : 0;
    record.trial_at =
        now + first_trial_delay * (1U << std::min(record.trials, trial_doublings_max));
}

void WorkerRecords::on_success(const Worker& worker, base::Instant now) {
    Record& record = records_[worker];
    if (record.is_failing) {
        changes_[worker] = false;
    }
    record = {.finished = record.finished + 1,
              .failed = record.failed,
              .unjudged = record.unjudged,
              .last_start = record.last_start,
              .success_at = now,
              .own_errors = record.own_errors};
}

void WorkerRecords::on_own_error(const Worker& worker, base::Instant now) {
    const std::uint64_t in_row = of(worker).own_errors_in_row;
    on_success(worker, now);
    Record& record = records_[worker];
    ++record.own_errors;
    record.own_errors_in_row = in_row + 1;
}

void WorkerRecords::on_failure(const Worker& worker, bool hangs, base::Instant now) {
    Record& record = records_[worker];
    ++record.failed;
    ++record.failures_in_row;
    record.first_failure_at = std::min(record.first_failure_at, now);
    record.has_failed_trial = record.trials > 0;
    record.only_refuses = false;
    if (!record.is_failing && (hangs || is_beyond_chance(record))) {
        changes_[worker] = record.is_failing = true;
    }
}

void WorkerRecords::on_server_error(const Worker& worker, std::string_view code,
                                    base::Instant now) {
    Record& record = records_[worker];
    if (code.starts_with("http-5")) {
        on_failure(worker, false, now);
    } else if (code.starts_with("http-3")) {
        on_success(worker, now);
    } else if (code == "http-401" || code == "http-403" || code == "http-404" ||
               code == "http-429") {
        record.only_refuses = record.only_refuses || record.failures_in_row == 0;
        ++record.failed;
        ++record.failures_in_row;
        record.first_failure_at = std::min(record.first_failure_at, now);
        record.trial_at = std::min(record.trial_at, now + refused_trial_delay_max);
        if (!record.is_failing && is_beyond_chance(record) &&
            (record.finished == 0 || record.failures_in_row >= 2 * failures_in_row_min)) {
            changes_[worker] = record.is_failing = true;
        }
    } else {
        record.unjudged += code.starts_with("http-") ? 1U : 0U;
        if (record.trials > 0) {  // that trial has shown nothing
            --record.trials;
            record.trial_at = std::min(record.trial_at, now + first_trial_delay);
        }
    }
}

void WorkerRecords::on_ended(terminal::TerminalId client, const PoolJobs& running,
                             base::Instant now) {
    for (auto one = records_.lower_bound({client, {}});
         one != records_.end() && one->first.first == client; one = records_.erase(one)) {
        const auto& [worker, record] = *one;
        if (running.running(client, worker.second) > 0) {
            on_failure(worker, false, now);
            if (crashed_.size() >= crashed_max) {
                crashed_.erase(crashed_.begin());
            }
            crashed_[worker.second] = {record, now};
        }
        if (record.is_failing) {
            changes_[worker] = false;
        }
    }
}

}  // namespace jetway::router
