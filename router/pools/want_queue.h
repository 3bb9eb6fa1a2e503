// WantQueue: the machines whose jobs wait for this machine's workers, and whose turn it is.
//
// The workers' machines share the callers out, without a message. Each sorts the callers by name,
// and serves a window of them that begins at its own place among the workers' machines:
//
//   callers    a   b   c   d
//   worker 1   ─────
//   worker 2       ─────
//   worker 3           ─────
//   worker 4   ─           ─
//
// So all callers are served at a steady rate, and few pairs of machines need a direct link.
// If all callers say how long their oldest job has waited, the oldest in the window goes first. With
// a backlog they take turns again, so one caller's thousand jobs don't block another's single one.
// Promises: a slot stays free only if no machine can use it. An urgent want gets one turn outside
// the window, so no caller starves when its workers are stuck or the routers' views differ.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "router/table/route_table.h"

namespace jetway::router {

class WantQueue {
public:
    struct Place {
        std::size_t rank = 0;  // of this machine among the workers' machines, by name
        std::size_t machines = 1;
        std::size_t slots = 1;  // of this machine
    };
    using Filter = std::function<bool(const std::string& machine)>;

    // 0 jobs end the want.
    void set(const std::string& machine, std::uint64_t jobs, bool is_urgent, base::Instant now,
             std::optional<base::Duration> waited = {});
    void erase(const std::string& machine) { wants_.erase(machine); }
    // Drops the wants that are too old, or whose machines have become unreachable.
    void expire(const RouteTable& table, base::Instant now);
    void on_table_changed() { review_at_ = {}; }

    // Returns a machine for each of up to `slots` free slots.
    std::vector<std::string> take_turns(std::size_t slots, const Place& place,
                                        const Filter& can_use_slot, base::Instant now = {});

    std::size_t jobs() const;
    std::size_t size() const { return wants_.size(); }
    bool contains(const std::string& machine) const { return wants_.contains(machine); }
    bool empty() const { return wants_.empty(); }
    base::Instant next_deadline() const { return empty() ? base::never : review_at_; }

private:
    struct Want {
        std::uint64_t jobs = 0;
        base::Instant heard_at{};
        base::Instant waits_since = base::never;  // its oldest job, if it says so
        std::uint64_t turn = 0;                   // the lowest is next
        bool is_urgent = false;
        bool has_route = false;       // false before its route arrives, and if it seems dead
        bool ignores_window = false;  // for this machine, and for routers that can't urge
    };

    std::map<std::string, Want> wants_;
    std::uint64_t turns_ = 0;
    base::Instant review_at_ = base::never;
};

}  // namespace jetway::router
