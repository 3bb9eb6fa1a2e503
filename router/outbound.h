// What the programs of this machine have sent and nobody has received yet, and what a stop has dropped
// of that.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/time.h"

namespace jetway::router {

class Router;
struct Handover;

struct Outbound {
    // It leaves out the connections that began after `opened_until`.
    static Outbound of(const Router& router, base::Instant opened_until);

    std::uint64_t sent_bytes = 0;  // a counter
    std::uint64_t pending_bytes = 0;
    std::size_t connections = 0;  // that have a backlog, or whose end has not arrived
    bool awaits_reply =
        false;  // an ACK of small envelopes, or the close of a server that has everything
    bool has_envelopes = false;          // that a shutdown would not deliver in its own time
    bool has_transfer = false;           // a job or an answer is known to move, here or at a relay
    bool has_owned_jobs = false;         // hairpins without an outcome, or queued jobs
    std::uint64_t durable_messages = 0;  // that wait in the outbox
};

struct Dropped {
    // The totals since the router's start.
    static Dropped of(const Router& router);
    // Adds what a router that has stopped leaves behind.
    void add(const Handover& left, bool has_successor);
    // For example "2 messages, 1 answer". It is empty if nothing was dropped.
    std::string text() const;

    std::uint64_t stream_bytes = 0;
    std::uint64_t messages = 0;
    std::uint64_t answers = 0;
    std::uint64_t unsent_jobs = 0;
    std::uint64_t running_jobs = 0;
};

}  // namespace jetway::router
