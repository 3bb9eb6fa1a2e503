// The bodies of the frames about a client's work: WORK, BACKLOG, DISCARD and RETURN
// (docs/protocol.md, "Flow control" and "Calls").
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "envelope/envelope.h"

namespace jetway::envelope {

// What a client says about its jobs in progress.
struct WorkReport {
    static constexpr std::uint32_t entries_max = 4'096;  // of each list

    struct Service {
        std::string name;
        std::uint64_t count = 0;
        std::uint64_t oldest_ms = 0;
        std::uint64_t bytes = 0;  // in BACKLOG: of the envelopes that no handler has begun
    };
    struct Job {
        std::string service;
        std::string source;
        std::string reply_to;
        base::Bytes id;  // raw msgpack
        std::optional<std::uint64_t> timeout_ms;
        std::uint64_t age_ms = 0;
    };

    std::vector<Service> services;
    std::vector<Job> jobs;
    std::uint64_t finished = 0;
    bool is_asked = false;
    std::vector<Service> unsent{};  // its own calls, by destination
};

// Returns nothing if the body is malformed. Times above a year count as a year.
std::optional<WorkReport> read_work(base::ByteView body);

// The envelopes that a client has received and not finished.
struct BacklogReport {
    // Sums over the handlers that have ended since the last report.
    struct Times {
        std::string name;
        std::uint64_t count = 0;
        std::uint64_t queue_microseconds = 0;
        std::uint64_t handler_microseconds = 0;
    };

    std::vector<WorkReport::Service> services;
    bool is_deep = false;  // it asks for three times limits.backlog
    std::vector<Times> times{};
};
std::optional<BacklogReport> read_backlog(base::ByteView body);

// Envelopes with the same addresses that were given up for the same reason, outside a router's queues.
struct Discard {
    std::string service;    // that has received them
    std::string source;     // who has sent them
    std::string answer_to;  // if it is set, they were handled, and their answers are lost
    std::string code;
    std::string message;
    std::uint64_t count = 1;
    bool notifies = false;  // `source` shall get an error for each
};
std::optional<Discard> read_discard(base::ByteView body);

// Appends the RETURN for an envelope of the client at `own_address`. `view` was read from `body`.
void append_return(base::Bytes& to, base::ByteView body, const EnvelopeView& view,
                   std::string_view own_address, std::uint64_t number = 0);

}  // namespace jetway::envelope
