// SentWants: what a caller's router has told the workers' machines about one queue of jobs.
//
// Promises: every machine learns of a backlog, and of its end. In between, a want is repeated only
// rarely, so a job costs about as many notices in a large pool as in a small one.
// Left to others: WorkerPools sends the notices, and WantQueue keeps them at the other end.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "router/table/route_table.h"

namespace jetway::router {

class SentWants {
public:
    struct Notice {
        std::string machine;
        std::uint64_t jobs = 0;
        bool is_urgent = false;
    };
    using Machines = std::vector<const MachineEntry*>;  // the nearest first

    void on_grant_used(const std::string& machine, base::Instant now);
    // That machine no longer has a want of this one.
    void forget(const std::string& machine);
    void on_machines_changed(const Machines& machines);

    // Returns the notices that are due while so many jobs wait.
    std::vector<Notice> turn(const Machines& machines, std::uint64_t jobs, base::Instant now);
    // Call it before turn() if the wants carry the age of the oldest job, which came at `since`.
    void set_oldest(base::Instant since) { oldest_ = since; }
    std::vector<Notice> withdraw();

    base::Instant next_deadline() const;
    bool has_asked(const std::string& machine) const { return sent_.contains(machine); }
    // A machine is full if it has said that the latest want has to wait, or was not asked to say so.
    void set_full(const std::string& machine, bool is_full);
    bool is_full(const std::string& machine) const {
        return has_asked(machine) && sent_.at(machine).is_full;
    }
    bool empty() const { return sent_.empty(); }

private:
    struct Sent {
        std::uint64_t jobs = 0;  // how many grants may still come
        base::Instant at{};
        base::Instant oldest{};
        std::uint64_t incarnation = 0;
        bool is_full = false;
    };

    void send(const std::string& machine, Sent& sent, std::uint64_t jobs, base::Instant now);
    void fan_out(const Machines& machines, std::uint64_t jobs, base::Instant now);
    void repeat(std::uint64_t jobs, base::Instant now);
    void update_ages(std::uint64_t jobs, base::Instant now);

    std::map<std::string, Sent> sent_;
    std::vector<std::string> granters_;  // since the last turn
    std::vector<Notice> due_;
    std::size_t fan_out_ = 0;  // how many machines to ask
    std::size_t asked_ = 0;    // how many of them have a want
    base::Instant served_at_{};
    base::Instant oldest_{};
    base::Instant updated_oldest_{};
    base::Instant update_ages_at_{};  // at the earliest
    base::Instant ask_more_at_ = base::never;
    base::Instant repeat_at_ = base::never;
    base::Instant withdraw_at_ = base::never;
};

}  // namespace jetway::router
