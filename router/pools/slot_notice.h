// SlotNotice: asks another router for slots, or grants or declines one (docs/protocol.md, "Worker pools").
#pragma once

#include <optional>
#include <string>

#include "router/jobs/job_spread.h"
#include "router/jobs/job_wire.h"

namespace jetway::router {

struct SlotNotice {
    std::string_view code;
    std::string_view machine;  // the other one
    std::string_view pool;     // the text of a PoolKey
    std::uint64_t jobs = 0;    // that wait. A grant for 0 says that they would be refused
    std::optional<base::Duration> waited{};  // by the oldest job, in a pool of servers
    GrantNumber grant = 0;
    JobSpread::Slots slots{};  // of the machine that grants
    bool is_repeated = false;  // the grant had lapsed
    bool needs_reply = false;  // a want: its router shall hear if it has to wait
    bool is_full = false;      // a grant for 0 jobs is that reply

    // The fields after `jobs` travel as the text of the notice's error.
    std::string message() const;
    void read_message(std::string_view text);
};

}  // namespace jetway::router
