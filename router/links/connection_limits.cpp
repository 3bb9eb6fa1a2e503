#include "router/links/connection_limits.h"

#include <algorithm>

namespace jetway::router {

namespace {

// Connections that use less aren't counted, because they come and go with every frame.
constexpr std::size_t small = std::size_t{64} << 10U;

}  // namespace

void ConnectionLimits::on_accepted(Connection& connection, base::Instant now) {
    const Places::Claim claim =
        connection.arrival.by != Entry::local_listener          ? Places::Claim::newcomer
        : why_not_control(options_.control, connection.arrival) ? Places::Claim::everybody
                                                                : Places::Claim::controller;
    if (Connection* silent = connections_.find(places_.gives_way(claim, options_.terminals))) {
        refuse(*silent, "newcomers",
               silent->owner +
                   " opens connections and does not say who it is, so the oldest are closed to let "
                   "others in: find out what connects from there",
               now);
    }
    if (const Refused why = places_.why_not(connection.owner, claim, options_.terminals,
                                            options_.are_terminals_bound_by_files)) {
        refuse(connection, "terminals", why->text, now);
    } else {
        places_.take(connection.terminal.id(), connection.owner, claim);
    }
}

bool ConnectionLimits::allows_dialled(const std::string& owner, base::Instant now) {
    const Refused full = places_.why_not(owner, Places::Claim::neighbour, options_.terminals,
                                         options_.are_terminals_bound_by_files);
    if (full) {
        note("terminals", owner, full->text, now);
    }
    return !full;
}

bool ConnectionLimits::knows(const std::string& machine) const {
    const auto leads_there = [&machine](const ConfiguredLink& link) {
        return link.peer == machine;
    };
    return std::any_of(options_.links.begin(), options_.links.end(), leads_there) ||
           std::find(options_.neighbours.begin(), options_.neighbours.end(), machine) !=
               options_.neighbours.end();
}

// There is always a place for a machine that the deployment links with this one.
bool ConnectionLimits::allows_router(Connection& connection, const std::string& machine,
                                     base::Instant now) {
    const Refused full =
        knows(machine) ? std::nullopt
                       : places_.why_not(connection.owner, Places::Claim::everybody,
                                         options_.terminals, options_.are_terminals_bound_by_files);
    if (full) {
        refuse(connection, "terminals", full->text, now);
    }
    return !full;
}

void ConnectionLimits::on_greeted(const Connection& connection, const Neighbour& neighbour) {
    places_.greeted(connection.terminal.id(),
                    knows(neighbour.machine) ? Places::Claim::neighbour : Places::Claim::everybody);
}

// When all unfinished frames of a group need too much memory, the longest one is dropped.
void ConnectionLimits::on_bytes(Connection& connection, base::Instant now) {
    const bool greeted = connection.terminal.state() != terminal::State::opened;
    const std::size_t unfinished = connection.terminal.unfinished() + connection.reassembling;
    const std::size_t counted = greeted && unfinished < small ? 0 : unfinished;
    if (counted != connection.unfinished) {
        limit_unfinished(connection, counted, now);
    }
}

// This and limit_unread() are rare. Inlined, they would cost each read and write their stack frame.
[[gnu::noinline]] void ConnectionLimits::limit_unfinished(Connection& connection,
                                                          std::size_t counted, base::Instant now) {
    const bool greeted = connection.terminal.state() != terminal::State::opened;
    connection.unfinished = counted;
    const std::size_t most =
        greeted ? most_frames * options_.terminal.max_frame : most_before_hello;
    const TerminalId longest = unfinished_.note(
        connection.terminal.id(), greeted ? connection.owner : std::string(), counted, most);
    if (Connection* found = connections_.find(longest)) {
        refuse(*found, "unfinishedFrames",
               found->owner +
                   " begins frames and does not finish them, so the longest are dropped "
                   "(they may have " +
                   std::to_string(most) + " bytes together): find out what it runs",
               now);
    }
}

void ConnectionLimits::on_output(Connection& connection, base::Instant now) {
    const std::size_t waiting = connection.terminal.output().size();
    const std::size_t counted = waiting < small ? 0 : waiting;
    if (counted != connection.unread && !connection.terminal.is_router()) {
        limit_unread(connection, counted, now);
    }
}

[[gnu::noinline]] void ConnectionLimits::limit_unread(Connection& connection, std::size_t counted,
                                                      base::Instant now) {
    Connection* slowest = count_unread(connection, counted);
    // A queue may have become shorter since it was counted. So it is counted again before its
    // connection is closed.
    while (slowest != nullptr && slowest->terminal.output().size() < slowest->unread) {
        slowest = count_unread(*slowest, slowest->terminal.output().size());
    }
    if (slowest != nullptr) {
        refuse(*slowest, "unread",
               slowest->owner +
                   " does not read what is sent to it, so its slowest connections are closed (" +
                   std::to_string(most_queues * options_.terminal.queue) +
                   " bytes may wait for all of them): find out what it runs",
               now);
    }
}

// Returns the connection that must be closed, or nullptr.
Connection* ConnectionLimits::count_unread(Connection& connection, std::size_t bytes) {
    connection.unread = bytes;
    return connections_.find(unread_.note(connection.terminal.id(), connection.owner, bytes,
                                          most_queues * options_.terminal.queue));
}

void ConnectionLimits::on_ended(const Connection& connection) {
    places_.leave(connection.terminal.id());
    unfinished_.note(connection.terminal.id(), {}, 0, 0);
    unread_.note(connection.terminal.id(), {}, 0, 0);
}

void ConnectionLimits::refuse(Connection& connection, const std::string& limit,
                              const std::string& why, base::Instant now) {
    note(limit, connection.owner, why, now);
    connection.refused = true;
    close_(connection, why);
}

}  // namespace jetway::router
