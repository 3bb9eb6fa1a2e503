// ConnectionLimits: decides who gets a connection, who loses one to make room, and how much memory
// the connections of one owner may use. It counts and reports each limit that somebody has reached.
//
//   accepted ──► on_accepted() ──► HELLO of a router ──► allows_router() ──► on_greeted()
//   dialled ───► allows_dialled() ──► on_dialled() ──────────────────────────────┘
//
//   bytes have come ──► on_bytes()    bytes wait to be written ──► on_output()    on_ended()
//
// Places and MemoryShares do the counting, and LimitLog the reporting.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "router/connections/connection.h"
#include "router/connections/limit_log.h"
#include "router/connections/memory_shares.h"
#include "router/connections/options.h"
#include "router/connections/places.h"
#include "router/links/neighbour.h"

namespace jetway::router {

class ConnectionLimits {
public:
    // For unfinished frames of all connections before HELLO, together.
    static constexpr std::size_t most_before_hello = std::size_t{16} << 20U;
    // For unfinished frames of one owner after HELLO: so many frames of the greatest length.
    static constexpr std::size_t most_frames = 16;
    // For bytes that wait for the programs of one owner: so many full queues.
    static constexpr std::size_t most_queues = 16;

    // Ends a connection with GOODBYE `overloaded`. It must lead to on_ended().
    using Close = std::function<void(Connection&, const std::string& why)>;

    // `options`, `connections` and `reports` must outlive this object.
    ConnectionLimits(const Options& options, ConnectionTable& connections,
                     std::vector<base::Report>& reports, Close close)
        : options_(options),
          connections_(connections),
          reports_(reports),
          close_(std::move(close)) {}

    // Gives a place to a connection that came to a listener, or closes it.
    void on_accepted(Connection& connection, base::Instant now);
    // True if there is a place for a link that this router has dialled.
    bool allows_dialled(const std::string& owner, base::Instant now);
    void on_dialled(const Connection& connection) {
        places_.take(connection.terminal.id(), connection.owner, Places::Claim::neighbour);
    }
    // True if the router of that machine may stay. Otherwise its connection is closed.
    bool allows_router(Connection& connection, const std::string& machine, base::Instant now);
    // Call it when a connection begins to carry the link to that neighbour, or its byte streams.
    void on_greeted(const Connection& connection, const Neighbour& neighbour);
    // Call it when bytes have come. It may close this connection, or another one.
    void on_bytes(Connection& connection, base::Instant now);
    // Call it when the connection has something to write. It may close this connection, or another.
    void on_output(Connection& connection, base::Instant now);
    void on_ended(const Connection& connection);

    // Counts and reports that `owner` has reached a limit: see limit_reached().
    void note(const std::string& limit, const std::string& owner, const std::string& why,
              base::Instant now, const base::Cause& cause = {}) {
        log_.note(limit, owner, why, now, reports_, cause);
    }
    // How often each limit was reached.
    const std::map<std::string, std::uint64_t>& reached() const { return log_.counts(); }

private:
    void refuse(Connection& connection, const std::string& limit, const std::string& why,
                base::Instant now);
    bool knows(const std::string& machine) const;
    void limit_unfinished(Connection& connection, std::size_t counted, base::Instant now);
    void limit_unread(Connection& connection, std::size_t counted, base::Instant now);
    Connection* count_unread(Connection& connection, std::size_t bytes);

    const Options& options_;
    ConnectionTable& connections_;
    std::vector<base::Report>& reports_;
    Close close_;
    Places places_;
    MemoryShares unfinished_;
    MemoryShares unread_;
    LimitLog log_;
};

}  // namespace jetway::router
