// SenderReports: tells this machine's programs in SETTLED what has become of their messages.
//
// Promises: limits.errors doesn't apply. A report is kept until its program has confirmed it, and is
// repeated if the program continues its session on another connection.
//
// A script may send over TCP, and exit without close(). Anything that we write then resets the
// connection, and its kernel drops the unsent messages. So good news wait for a PING, a PROGRESS or
// a second of silence.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <vector>

#include "envelope/flow.h"
#include "router/connections/connection.h"

namespace jetway::router {

class SenderReports {
public:
    using Stored = std::map<std::uint64_t, std::vector<base::Bytes>>;  // by client number

    explicit SenderReports(ConnectionTable& connections) : connections_(connections) {}

    // Returns true if it knows the client from an earlier connection.
    bool on_connected(const Connection& client);
    // The reports are dropped at `until`, unless the client is back by then.
    void on_ended(std::uint64_t client, base::Instant until);
    void on_confirmed(std::uint64_t client, std::uint64_t reports_read);

    bool knows(std::uint64_t client) const { return clients_.contains(client); }
    // Does nothing if the client is gone.
    void add(std::uint64_t client, const envelope::Fate& fate, base::Instant now);
    // The client waits for its news, so it reads.
    void hurry(std::uint64_t client, base::Instant now);
    void write(base::Instant now);
    void write_all(base::Instant now);  // for a router that stops
    // Returns when to call it again.
    base::Instant expire(base::Instant now);
    base::Instant next_deadline() const { return write_at_; }

    Stored store(base::Instant now);
    void restore(std::uint64_t client, std::vector<base::Bytes> reports, base::Instant until);

private:
    struct Client {
        TerminalId terminal = 0;  // 0 while it is away
        base::Instant until = base::never;
        base::Instant written_at = base::Instant::min();
        std::vector<envelope::Fate> news;
        std::deque<base::Bytes> reports;  // unconfirmed
        std::size_t bytes = 0;            // of those
        std::size_t written = 0;          // how many of those this connection has got
        std::uint64_t confirmed = 0;      // on this connection
        bool has_outcomes = false;        // see envelope::Hello
        bool reads = false;               // so it may get reports at once
    };

    base::Instant earliest_report(const Client& client) const;
    void write_to(Client& client, base::Instant now);
    static void drop_oldest(Client& client);

    ConnectionTable& connections_;
    std::map<std::uint64_t, Client> clients_;
    std::set<std::uint64_t> with_news_;
    base::Instant write_at_ = base::never;
};

}  // namespace jetway::router
