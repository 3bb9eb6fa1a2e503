#include "router/jobs/job_spread.h"

#include <algorithm>
#include <cmath>

namespace jetway::router {

namespace {

constexpr base::Duration short_job_time = std::chrono::milliseconds(50);
constexpr base::Duration long_job_time = std::chrono::seconds(5);  // assumed while no job ends
constexpr base::Duration job_time_lifetime = std::chrono::seconds(2);
constexpr base::Duration reported_load_lifetime = std::chrono::seconds(1);
constexpr base::Duration silent_machine_pause = std::chrono::seconds(30);
// If other callers use so many machines, a job doesn't ask a large pool for still more offers.
constexpr std::size_t shared_machines_max = 16;

}  // namespace

JobSpread::Machine& JobSpread::state_of(std::string_view machine) {
    const auto found = machines_.find(machine);
    return found != machines_.end() ? found->second : machines_[std::string(machine)];
}

base::Duration JobSpread::usual_job_time(base::Instant now) const {
    return now < measured_until_ ? job_time_ : long_job_time;
}

bool JobSpread::is_on(base::Instant now) const {
    return usual_job_time(now) > short_job_time;
}

void JobSpread::on_sent(std::string_view machine) {
    Machine& state = state_of(machine);
    ++state.own_jobs;
    state.awaited_since = base::never;
}

void JobSpread::on_ended(std::string_view machine, base::Duration job_time, base::Instant now) {
    --state_of(machine).own_jobs;
    job_time_ = std::min((7 * usual_job_time(now) + job_time) / 8, long_job_time);
    measured_until_ = now + job_time_lifetime;
    job_length_ = (7 * job_length_.value_or(job_time) + job_time) / 8;
}

base::Duration JobSpread::transfer_tolerance(base::Duration time_left) const {
    return std::min(job_length_.value_or(long_job_time), time_left) / 4;
}

std::size_t JobSpread::on_load(std::string_view machine, Slots slots, base::Instant now) {
    Machine& state = state_of(machine);
    state.other_jobs = slots.taken - std::min<std::size_t>(slots.taken, state.own_jobs);
    state.slots = slots.all;
    state.reported_until = now + reported_load_lifetime;
    return state.other_jobs;
}

double JobSpread::load_of(std::string_view machine, base::Instant now) const {
    const auto found = machines_.find(machine);
    if (found == machines_.end() || found->second.slots <= 1) {
        return 0;
    }
    const std::size_t jobs = found->second.own_jobs + found->second.others(now);
    return static_cast<double>(std::min(jobs, found->second.slots - 1)) /
           static_cast<double>(found->second.slots);
}

base::Instant JobSpread::wait_until(std::string_view machine, double load,
                                    const std::vector<Candidate>& others, Waiting waiting,
                                    base::Instant now) {
    constexpr double rounding_error = 1e-6;
    const std::size_t own_slots = state_of(machine).slots;
    const base::Duration grant_timeout = usual_job_time(now) / 10;
    base::Instant until = waiting.since + job_wait_max;
    std::size_t better_slots = 0;
    std::size_t shared_machines = 0;
    for (const Candidate& other : others) {
        Machine& state = state_of(other.machine);
        const std::size_t jobs = state.own_jobs + state.others(now);
        // A machine that has not been heard may be larger.
        const std::size_t slots =
            state.reported_until == base::Instant{} ? 4 * own_slots : state.slots;
        const auto share =
            static_cast<std::size_t>(std::ceil(load * static_cast<double>(slots) - rounding_error));
        if (jobs < share) {
            state.awaited_since = std::min(state.awaited_since, other.is_asked ? now : base::never);
            const base::Instant silent_at =
                (state.awaited_since != base::never ? state.awaited_since : waiting.since) +
                grant_timeout;
            if (now < silent_at) {
                better_slots += share - jobs;
                until = std::min(until, silent_at);
            }
        }
        if (state.others(now) > 0 && ++shared_machines == shared_machines_max) {
            break;
        }
    }
    return waiting.jobs > better_slots ? now : std::max(now, until);
}

bool JobSpread::expire(base::Instant now) {
    for (auto& [name, state] : machines_) {
        if (state.awaited_since <= now - silent_machine_pause) {
            state.awaited_since = base::never;
        }
    }
    std::erase_if(machines_, [now](const auto& one) {
        return one.second.own_jobs == 0 && now >= one.second.reported_until &&
               one.second.awaited_since == base::never;
    });
    return machines_.empty() && now >= measured_until_;
}

}  // namespace jetway::router
