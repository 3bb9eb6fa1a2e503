// The bodies of WORK and RETURN (docs/protocol.md, "Work in progress" and "Client sessions").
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

// Appends the RETURN for an envelope of the client at `own_address`. `view` was read from `body`.
void append_return(base::Bytes& to, base::ByteView body, const EnvelopeView& view,
                   std::string_view own_address);

}  // namespace jetway::envelope
