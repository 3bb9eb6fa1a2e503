// Account: a service's calls, added up from the rows of one or more routers (docs/protocol.md,
// "Accounts"). `top`, `ledger`, `trace` and `doctor` read those rows through this class.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "envelope/json.h"

namespace jetway::console {

struct Account {
    // Means are in microseconds, and missing unless a call was timed.
    struct Outcomes {
        std::uint64_t handled = 0;
        std::uint64_t errors = 0;  // of every cause
        std::uint64_t lost = 0;
        std::uint64_t refused = 0;
        std::uint64_t connections = 0;
        std::uint64_t answers = 0;
        std::uint64_t response_microseconds = 0;
        std::uint64_t timed = 0;
        std::uint64_t queue_microseconds = 0;
        std::uint64_t handler_microseconds = 0;

        void add(const envelope::Json& figures);
        // A connection that carries no HTTP has no other outcome than being made.
        std::uint64_t ended() const { return std::max(handled + errors, connections); }
        std::optional<std::uint64_t> mean_queue() const;
        std::optional<std::uint64_t> mean_handler() const;
        std::optional<std::uint64_t> mean_response() const;
    };

    Account() = default;
    explicit Account(const envelope::Json& row) { add(row); }
    void add(const envelope::Json& row);

    Outcomes total;
    Outcomes recent;  // of about the last minute
    std::uint64_t waiting = 0;
    std::uint64_t durable = 0;
    std::uint64_t running = 0;
    std::uint64_t oldest_waiting_ms = 0;
    std::uint64_t up = 0;  // instances in the mesh
    bool is_pool = false;
};

// "0.4 ms", "200 ms", "3.8 s", "2 min 5 s"; empty if the time is unknown.
std::string format_time(std::optional<std::uint64_t> microseconds);
// What would shorten the queue of a service, as a sentence without a full stop.
std::string queue_advice(const Account& account);

}  // namespace jetway::console
