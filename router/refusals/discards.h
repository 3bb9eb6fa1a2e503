// Discards: reports the envelopes that were given up after their delivery, by a client library or
// for a service at an http:// address (docs/protocol.md, "Discards").
//
// Promises: each one is counted, and listed in `refusals`. Its sender gets an error in this router's
// name and without `inReplyTo`, which no library gives to a handler. A whole backlog can fail at
// once, so errors beyond the rate of limits.errors wait for their turn.
// Left to the caller: checking that the reporter may send to the sender.
#pragma once

#include <deque>

#include "envelope/work.h"
#include "router/calls/calls.h"
#include "router/refusals/refusal_log.h"

namespace jetway::router {

class Discards {
public:
    // All of these must outlive this object.
    Discards(const Options& options, Counters& counters, RefusalLog& log, const RouteTable& table,
             ServiceMeters& meters, Calls::Outlet& outlet)
        : options_(options),
          counters_(counters),
          log_(log),
          table_(table),
          meters_(meters),
          outlet_(outlet) {}

    // `client` is null if this router has discarded them.
    void report(envelope::Discard discard, const Connection* client, base::Instant now);

    // Sends the error for a message of this machine that has failed in its flow.
    void notify(std::string_view source, std::string_view destination,
                const envelope::ErrorFields& error, base::Instant now);
    // Counts the messages that a program has taken with it. Their flows tell the senders.
    void count_ended(const std::string& service, std::uint64_t failed, std::uint64_t released,
                     base::Instant now);
    // Counts a call from this machine whose flow has lost it.
    void count_lost(std::string_view source, const envelope::ErrorFields& error, bool is_logged,
                    base::Instant now);
    // For a router that stops: sends as many errors as limits.errors allows in a second.
    void flush(base::Instant now);

    void on_deadline(base::Instant now);
    base::Instant next_deadline() const { return unsent_.empty() ? base::never : send_at_; }

private:
    struct Errors {
        envelope::Discard discard;
        bool is_protected = false;
        envelope::ErrorFields error{};
    };

    void send_next(base::Instant now);

    const Options& options_;
    Counters& counters_;
    RefusalLog& log_;
    const RouteTable& table_;
    ServiceMeters& meters_;
    Calls::Outlet& outlet_;
    std::deque<Errors> unsent_;
    base::Instant send_at_{};
};

}  // namespace jetway::router
