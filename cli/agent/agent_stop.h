// How an agent ends. These classes only decide: they have no processes, sockets or clock.
//
//   starting ─► running ─► draining ─► finishing ─► delivering ─► ended
//                 │ ▲      no new work   the command    the router sends
//                 ▼ │                    ends           the rest, and leaves
//              restarting
//
// Every kind of end takes this way, and skips the phases that have nothing to do. AgentStop runs in the
// supervisor. FinalDelivery is the part that runs in the router's process.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/progress_watch.h"
#include "router/outbound.h"

namespace jetway::cli {

enum class AgentPhase : std::uint8_t {
    starting,
    running,
    restarting,
    draining,
    finishing,
    delivering,
    ended
};

// What the supervisor wants of the router.
struct alignas(8) RouterOrder {
    AgentPhase phase = AgentPhase::starting;
    bool is_asked = false;  // by a signal or by the issuer, so the drain options apply
    bool drains = false;
    bool awaits_jobs = true;
    bool spares_exit_code = false;  // the user has chosen to give the queued jobs up
    bool is_hurried = false;        // it waits for nothing

    friend bool operator==(const RouterOrder&, const RouterOrder&) = default;
};

class AgentStop {
public:
    static constexpr base::Duration kill_timeout = std::chrono::seconds(10);

    struct Options {
        bool has_command = false;
        bool restarts = false;
        base::Duration drain_delay{};
        base::Duration drain_timeout{};
        std::uint32_t slots = 0;  // of each server; it gets the signal only after its jobs
    };
    struct Facts {
        bool has_processes = false;  // of the command
        bool has_router = true;
        bool is_drained = false;
        bool is_busy = false;  // a job runs here, or a server has a connection
    };
    enum class Action : std::uint8_t { none, start, stop, kill };  // for the command's processes

    explicit AgentStop(const Options& options) : options_(options) {}

    void on_ready(base::Instant now);
    // Returns true if the command shall get this signal as a further one.
    bool on_stop_signal(int number, base::Instant now);
    // The command has got a signal that may or may not end it, such as Ctrl-C.
    void on_interrupt() { interrupted_until_ = base::never; }
    // True while an end of the command counts as the effect of that signal.
    bool is_interrupted(base::Instant now) const {
        return interrupted_until_ && now < *interrupted_until_;
    }
    void on_dismissed(base::Instant now);
    // The agent can't go on, for example because it is revoked.
    void on_failure(int exit_code, base::Instant now);
    void on_command_ended(int status, base::Instant now);
    void on_dropped() { has_dropped_ = true; }
    // Call it after each event, and several times a second outside of the phase `running`, or while
    // is_interrupted().
    Action step(const Facts& facts, base::Instant now);

    const RouterOrder& order() const { return order_; }
    bool has_failed() const { return failure_.has_value(); }
    base::Duration restart_delay() const { return restart_delay_; }
    int exit_code() const;
    std::string reason() const;

private:
    void begin(std::string cause, base::Instant now);
    void limit_wait_for_jobs(base::Instant now);
    Action clear_processes(const Facts& facts, base::Instant now);

    Options options_;
    RouterOrder order_;
    std::string cause_;
    std::optional<int> failure_;
    std::optional<int> status_;  // of the command
    int early_status_ = 0;       // if it has never started
    bool is_command_running_ = false;
    std::optional<base::Instant> interrupted_until_;
    bool has_dropped_ = false;
    base::Duration restart_delay_{};
    base::Instant start_at_ = base::never;
    base::Instant signalled_at_ = base::never;
    base::Instant drain_until_ = base::never;
    base::Instant jobs_until_ = base::never;
    base::Instant kill_at_ = base::never;
};

// Decides when the router of an agent in the phase `delivering` leaves.
class FinalDelivery {
public:
    enum class Verdict : std::uint8_t { settles, awaits_jobs, awaits_bytes, done, stalled };

    FinalDelivery(const router::Outbound& first, base::Duration drain_timeout, base::Instant now)
        : progress_(first.sent_bytes, first.pending_bytes, first.connections, now),
          drain_timeout_(drain_timeout),
          pending_at_(now) {}

    Verdict step(const RouterOrder& order, const router::Outbound& outbound, bool runs_jobs,
                 base::Instant now);

private:
    base::ProgressWatch progress_;
    base::Duration drain_timeout_;
    base::Instant pending_at_;            // when something was last under way
    std::uint64_t durable_messages_ = 0;  // at the last step
    bool was_pending_ = false;
};

}  // namespace jetway::cli
