// The part of Peering that decides about a router whose name is taken. It has either restarted, or
// is a second machine with that name, such as a cloned VM. The one that is running keeps the name.
#include <algorithm>

#include "router/links/peering.h"

namespace jetway::router {

namespace {
constexpr base::Duration namesake_check_interval = std::chrono::milliseconds(20);
constexpr base::Duration rejoin_delay = std::chrono::seconds(5);
constexpr std::size_t refused_clones_max = 256;
}  // namespace

void Peering::settle_contests(base::Instant now) {
    for (Contest& contest : std::exchange(contests_, {})) {
        Connection* newcomer = of_.connections.find(contest.newcomer);
        Connection* incumbent = of_.connections.find(contest.incumbent);
        if (newcomer == nullptr || newcomer->terminal.state() != terminal::State::greeted) {
            continue;
        }
        if (contest.incumbent == 0) {
            settle_with_namesake(std::move(contest), *newcomer, now);
        } else if (incumbent == nullptr || !incumbent->terminal.up()) {
            on_hello(*newcomer, contest.hello, now);
        } else if (incumbent->terminal.last_heard() > contest.since) {
            if (contest.hello.incarnation != incumbent->terminal.peer_incarnation()) {
                refuse_clone(*newcomer, contest.hello,
                             "another router with that machineId is connected and answers");
            } else {
                refuse(*newcomer, "duplicate", std::string(other_kept));
            }
        } else if (now >= contest.until) {
            refuse(*incumbent, "silent", "replaced by a newer connection");
            accept(*newcomer, contest.hello, now);
        } else {
            contests_.push_back(std::move(contest));
        }
    }
}

void Peering::leave_mesh(base::Instant now) {
    rejoin_at_ = now + rejoin_delay;
    of_.connections.for_each([this](Connection& connection) {
        if (connection.terminal.is_router() && connection.terminal.up()) {
            listener_.close(connection, "duplicate-machine", name_taken);
        }
    });
}

void Peering::refuse_clone(Connection& connection, const envelope::Hello& hello,
                           const std::string& why) {
    refused_clones_.emplace(hello.incarnation, hello.machine_id);
    if (refused_clones_.size() > refused_clones_max) {
        refused_clones_.erase(refused_clones_.begin());
    }
    refuse(connection, "duplicate-machine", why);
}

// After a restart of the original, the clone has run for longer. So only its earlier refusal shows
// which of the two is the clone.
std::optional<std::string> Peering::why_name_is_taken(const envelope::Hello& hello) const {
    const std::string taken = "another router has the name " + hello.machine_id;
    if (const std::optional<std::string> next_hop = listener_.next_hop_to_namesake(hello)) {
        return taken + ", and is reached by way of " + *next_hop;
    }
    const bool is_clone = refused_clones_.contains({hello.incarnation, hello.machine_id});
    return is_clone && listener_.is_name_held(hello) ? std::optional(taken) : std::nullopt;
}

// After a crash, the routes to the old router become suspect. If they stay sound, it is alive.
void Peering::settle_with_namesake(Contest contest, Connection& newcomer, base::Instant now) {
    const std::string& machine = contest.hello.machine_id;
    const std::optional<std::string> why = why_name_is_taken(contest.hello);
    if (!why || neighbours_.to(machine) != nullptr) {
        on_hello(newcomer, contest.hello, now);
    } else if (now - contest.since < of_.options.terminal.hello_timeout / 2) {
        contest.until = now + namesake_check_interval;
        contests_.push_back(std::move(contest));
    } else {
        refuse_clone(newcomer, contest.hello, *why + ": give each machine a name of its own");
    }
}

}  // namespace jetway::router
