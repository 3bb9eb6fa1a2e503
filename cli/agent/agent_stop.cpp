#include "cli/agent/agent_stop.h"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/backoff.h"
#include "cli/output.h"

namespace jetway::cli {

namespace {

// One signal can arrive twice, for example from timeout(1), which also signals its process group.
constexpr base::Duration repeated_signal_time = std::chrono::milliseconds(250);
// A command that outlasts Ctrl-C and its running jobs by this time goes on, as a prompt does.
constexpr base::Duration interrupt_timeout = std::chrono::seconds(5);
constexpr base::Duration drain_reply_timeout = std::chrono::seconds(2);
constexpr base::Duration dismissed_drain_timeout = std::chrono::minutes(1);
constexpr base::Duration restart_delay_min = std::chrono::milliseconds(500);
constexpr base::Duration restart_delay_max = std::chrono::minutes(1);

}  // namespace

void AgentStop::on_ready(base::Instant now) {
    if (order_.phase == AgentPhase::starting) {
        order_.phase = options_.has_command ? AgentPhase::restarting : AgentPhase::running;
        start_at_ = now;
    }
}

void AgentStop::begin(std::string cause, base::Instant now) {
    if (order_.phase >= AgentPhase::draining) {
        return;
    }
    const base::Duration timeout = options_.slots > 0 && options_.drain_timeout == base::Duration{}
                                       ? std::chrono::hours(24)
                                       : options_.drain_timeout;
    const base::Duration drain_time =
        order_.is_asked ? options_.drain_delay + timeout : base::Duration{};
    const bool has_drain_time = drain_time > base::Duration{};
    cause_ = std::move(cause);
    status_ = order_.phase == AgentPhase::restarting && order_.is_asked ? std::nullopt : status_;
    order_.drains =
        order_.phase != AgentPhase::starting && (options_.has_command || has_drain_time);
    order_.phase = AgentPhase::draining;
    drain_until_ = now + (has_drain_time ? drain_time : drain_reply_timeout);
}

void AgentStop::limit_wait_for_jobs(base::Instant now) {
    jobs_until_ = std::min(jobs_until_, options_.drain_timeout > base::Duration{}
                                            ? now + options_.drain_delay + options_.drain_timeout
                                            : now);
}

bool AgentStop::on_stop_signal(int number, base::Instant now) {
    const AgentPhase phase = order_.phase;
    if (signalled_at_ == base::never) {
        signalled_at_ = now;
        order_.spares_exit_code = phase == AgentPhase::delivering && !order_.is_asked &&
                                  options_.drain_timeout == base::Duration{};
        order_.is_asked = true;
        early_status_ = options_.has_command ? exit_by_signal + number : exit_yes;
        limit_wait_for_jobs(now);
        begin("it got signal " + std::to_string(number), now);
        return false;
    }
    if (phase == AgentPhase::draining) {
        drain_until_ = now;
    }
    if (now - signalled_at_ >= repeated_signal_time) {
        jobs_until_ = now;
        order_.is_hurried =
            phase != AgentPhase::draining || !options_.has_command || order_.is_hurried;
    }
    return phase == AgentPhase::finishing;
}

void AgentStop::on_dismissed(base::Instant now) {
    if (order_.phase < AgentPhase::draining) {
        order_.is_asked = true;
        begin("the issuer dismissed it", now);
        if (!order_.drains) {
            order_.drains = true;
            drain_until_ = now + dismissed_drain_timeout;
        }
    }
}

void AgentStop::on_failure(int exit_code, base::Instant now) {
    if (!failure_ && order_.phase < AgentPhase::delivering) {
        failure_ = exit_code;
        begin("it failed with exit code " + std::to_string(exit_code), now);
        drain_until_ = now;
        kill_at_ = now + kill_timeout;
    }
    order_.is_hurried = true;
}

void AgentStop::on_command_ended(int status, base::Instant now) {
    is_command_running_ = false;
    status_ = status;
    kill_at_ = failure_ ? kill_at_ : now + std::max(kill_timeout, options_.drain_timeout);
    if (order_.phase != AgentPhase::running) {
        return;
    }
    if (status != 0 && options_.restarts && !interrupted_until_) {
        const bool has_run_well = now - start_at_ >= restart_delay_max;
        restart_delay_ = base::next_backoff(has_run_well ? base::Duration{} : restart_delay_,
                                            restart_delay_min, restart_delay_max);
        start_at_ = now + restart_delay_;
        order_.phase = AgentPhase::restarting;
        return;
    }
    const bool is_ended_by_user =
        is_interrupted(now) || (interrupted_until_ && (status == exit_by_signal + SIGINT ||
                                                       status == exit_by_signal + SIGQUIT));
    if (is_ended_by_user) {
        signalled_at_ = now;
        limit_wait_for_jobs(now);
    }
    begin({}, now);
    if (status == 0 && !is_ended_by_user) {  // a daemon that it has started stays
        order_.phase = AgentPhase::delivering;
        order_.drains = false;
    }
}

// The command has all the time that it needs. Processes that outlive it have as long as they work.
AgentStop::Action AgentStop::clear_processes(const Facts& facts, base::Instant now) {
    const bool works =
        facts.is_busy && !order_.is_hurried && order_.phase != AgentPhase::restarting;
    if (!failure_ && (is_command_running_ || works)) {
        kill_at_ = now + std::max(kill_timeout, options_.drain_timeout);
    }
    kill_at_ = order_.is_hurried ? std::min(kill_at_, now + kill_timeout) : kill_at_;
    // A process may belong to another user, or hang in the kernel.
    if (!facts.has_processes || now - kill_timeout >= kill_at_) {
        return Action::none;
    }
    return now >= kill_at_ ? Action::kill : Action::stop;
}

AgentStop::Action AgentStop::step(const Facts& facts, base::Instant now) {
    using enum AgentPhase;
    AgentPhase& phase = order_.phase;
    order_.awaits_jobs = now < jobs_until_;
    if (interrupted_until_ && now < *interrupted_until_) {
        interrupted_until_ =
            facts.is_busy ? base::never : std::min(*interrupted_until_, now + interrupt_timeout);
    }
    if (phase == draining &&
        (!order_.drains || facts.is_drained || !facts.has_router || now >= drain_until_ ||
         (options_.has_command && !facts.has_processes))) {
        phase = finishing;
        kill_at_ = std::max(kill_at_, now + kill_timeout);
    }
    const Action action =
        phase == restarting || phase == finishing ? clear_processes(facts, now) : Action::none;
    if (phase == restarting && action == Action::none && now >= start_at_) {
        phase = running;
        start_at_ = now;
        is_command_running_ = true;
        return Action::start;
    }
    phase = phase == finishing && action == Action::none ? delivering : phase;
    phase = phase == delivering && !facts.has_router ? ended : phase;
    return action;
}

int AgentStop::exit_code() const {
    const int code = failure_.value_or(status_.value_or(early_status_));
    return code == exit_yes && has_dropped_ ? exit_some_missing : code;
}

std::string AgentStop::reason() const {
    return !status_ ? cause_
                    : cause_ + (cause_.empty() ? "" : ", and ") + "its command ended with status " +
                          std::to_string(*status_);
}

FinalDelivery::Verdict FinalDelivery::step(const RouterOrder& order,
                                           const router::Outbound& outbound, bool runs_jobs,
                                           base::Instant now) {
    // In this time, the router reads what the kernel still has of a program that has ended.
    constexpr base::Duration quiet_time = std::chrono::milliseconds(30);
    constexpr base::Duration reply_timeout = std::chrono::seconds(2);
    constexpr base::Duration long_stall_timeout = std::chrono::minutes(1);
    const bool awaits_jobs = order.awaits_jobs && (outbound.has_owned_jobs || runs_jobs);
    const bool has_bytes = outbound.connections > 0 || outbound.has_envelopes ||
                           outbound.has_transfer || outbound.durable_messages > 0;
    progress_.on_sent(outbound.sent_bytes, now);
    const bool has_delivered =
        std::exchange(durable_messages_, outbound.durable_messages) > outbound.durable_messages;
    if (awaits_jobs || outbound.has_transfer || has_delivered) {
        progress_.on_progress(now);
    }
    if (order.is_hurried) {
        return Verdict::done;
    }
    // The buffers before a slow server hide its progress for a long time.
    const base::Duration stall_timeout =
        std::max(drain_timeout_, order.is_asked && outbound.connections == 0
                                     ? base::ProgressWatch::stall_timeout
                                     : long_stall_timeout);
    // The quiet time begins with the first step that finds nothing, however late that step comes.
    if (std::exchange(was_pending_, awaits_jobs || has_bytes)) {
        pending_at_ = now;
    }
    if (awaits_jobs || has_bytes) {
        return awaits_jobs                                  ? Verdict::awaits_jobs
               : progress_.stalled_for(now) < stall_timeout ? Verdict::awaits_bytes
                                                            : Verdict::stalled;
    }
    const bool is_quiet =
        now - pending_at_ >= (outbound.awaits_reply ? reply_timeout : quiet_time) &&
        (progress_.stalled_for(now) >= quiet_time || now - pending_at_ >= reply_timeout);
    return is_quiet ? Verdict::done : Verdict::settles;
}

}  // namespace jetway::cli
