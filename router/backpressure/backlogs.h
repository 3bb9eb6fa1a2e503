// Backlogs: follows envelopes from their delivery to their handlers (docs/protocol.md, "Backlogs").
// It decides when a client is asked for its backlog.
//
// Promises: a client has at most one open question, and an idle one gets none.
// Left to others: Backpressure holds the senders, and Discards tells them of losses.
#pragma once

#include <set>
#include <string>
#include <utility>

#include "envelope/work.h"
#include "router/connections/connection.h"

namespace jetway::router {

class Backlogs {
public:
    // Both must outlive this object.
    Backlogs(const terminal::Options& options, ConnectionTable& connections)
        : options_(options), connections_(connections) {}

    // False if the senders have ignored their HOLD for so long that an envelope must be refused.
    bool has_room(const Connection& client, std::string_view name, std::size_t bytes) const;
    void on_delivered(Connection& client, const std::string& name, std::size_t bytes,
                      base::Instant now);
    // The same for the shortcut. Returns false, and does nothing, unless counting is all there is to do.
    bool count_quickly(ClientBacklog& backlog, const std::string& name, std::size_t bytes) const;

    void ask(Connection& client, base::Instant now);
    void on_report(Connection& client, const envelope::BacklogReport& report, base::Instant now);
    // Returns the envelopes that the client has taken with it.
    std::vector<envelope::Discard> on_ended(Connection& client);

    void on_deadline(base::Instant now);
    base::Instant next_deadline() const { return due_.empty() ? base::never : due_.begin()->first; }

private:
    bool is_long(std::uint64_t bytes) const { return bytes > options_.backlog / 2; }
    void schedule(Connection& client, base::Instant at);

    const terminal::Options& options_;
    ConnectionTable& connections_;
    std::set<std::pair<base::Instant, TerminalId>> due_;
};

}  // namespace jetway::router
