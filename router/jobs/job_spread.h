// JobSpread: decides whether a job takes a slot that is offered, or waits for a less busy machine.
// The nearest machine offers first, and would otherwise get all jobs until it is full.
//
// A machine's *load* is the part of its slots that are taken. A slot is used if more jobs wait than
// would bring all less busy machines up to this one's load.
//
// Promises: a slot of an idle machine is used at once. A silent machine is awaited once,
// for a tenth of the usual job's time, and at most half a second. A job that has waited for a second
// takes any slot.
// Left to WorkerPools: a machine that the job would reach much later than another one counts as full.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"

namespace jetway::router {

// There is one for each pool that this machine calls.
class JobSpread {
public:
    static constexpr base::Duration job_wait_max = std::chrono::seconds(1);
    // With this load, a machine gets a job only if the others have no slot for it.
    static constexpr double last_choice_load = 0.999;

    struct Slots {
        std::uint32_t taken = 0;  // also by other callers
        std::uint32_t all = 0;    // 0 if that is unknown
    };
    struct Candidate {
        std::string_view machine;
        bool is_asked = true;  // for a slot
    };
    struct Waiting {
        std::size_t jobs = 0;
        base::Instant since{};  // of the one that would get the slot
    };

    // These two count the jobs of this machine's programs.
    void on_sent(std::string_view machine);
    void on_ended(std::string_view machine, base::Duration job_time, base::Instant now);
    void on_answer(std::size_t bytes) { answer_bytes_ = (answer_bytes_ + bytes) / 2; }
    // Returns how many slots other callers have there.
    std::size_t on_load(std::string_view machine, Slots slots, base::Instant now);
    void on_grant(std::string_view machine) { state_of(machine).awaited_since = base::never; }

    // False while the jobs are too short for any wait.
    bool is_on(base::Instant now) const;
    std::size_t usual_answer_bytes() const { return answer_bytes_; }
    // How much longer the transfer to a less busy machine may take.
    base::Duration transfer_tolerance(base::Duration time_left) const;
    // For a machine that has a free slot.
    double load_of(std::string_view machine, base::Instant now) const;
    // Returns `now` if a slot at this machine shall be used, or else when to ask again.
    // `others` are the machines that could take the job, the nearest first.
    base::Instant wait_until(std::string_view machine, double load,
                             const std::vector<Candidate>& others, Waiting waiting,
                             base::Instant now);

    // Returns true if nothing is left to remember.
    bool expire(base::Instant now);

private:
    struct Machine {
        std::size_t slots = 0;
        std::size_t own_jobs = 0;
        std::size_t other_jobs = 0;
        base::Instant reported_until{};
        base::Instant awaited_since = base::never;

        std::size_t others(base::Instant now) const {
            return now < reported_until ? other_jobs : 0;
        }
    };

    Machine& state_of(std::string_view machine);
    base::Duration usual_job_time(base::Instant now) const;

    std::map<std::string, Machine, std::less<>> machines_;
    base::Duration job_time_{};  // a moving average
    base::Instant measured_until_{};
    std::optional<base::Duration> job_length_;  // the same average, without a limit or an expiry
    std::size_t answer_bytes_ = 0;
};

}  // namespace jetway::router
