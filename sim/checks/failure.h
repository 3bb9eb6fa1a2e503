// Failure: what the judge knows of a call.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/world.h"

namespace jetway::sim {

struct Instance {
    HostId host = 0;
    std::size_t worker = 0;  // the number of its program in CallLoad, or 0
};

// A call of any kind that has got an error, or no outcome at all.
struct Failure {
    enum class Client : std::uint8_t { without_session, library, stream };

    std::string what;     // names the call
    base::Error error{};  // the code is empty if nobody was told
    Client client = Client::without_session;
    base::Instant sent{};
    base::Instant ended{};
    HostId caller = 0;
    HostId receiver = 0;                // of its answer
    std::vector<Instance> instances{};  // that it may use. If there are none, it must be refused
    bool needs_every_instance = false;  // it is an event
    bool had_gone_instance = false;
    bool has_open_breaker = false;  // or one that had a reason to be open
    bool is_in_heavy_load = false;
    bool is_hairpin = false;
    bool is_job = false;      // of a pool
    bool has_reruns = false;  // left, so it must be answered
    bool is_streamed = false;
    bool is_answer_refused = false;  // so `error` went to its handler
    // When a handler began and finished it, and where.
    base::Instant began = base::never;
    base::Instant finished = base::never;
    HostId ran_at = 0;
    std::optional<HostId> only_instance{};              // if it has arrived once, and unmarked
    std::optional<base::Instant> had_direct_link_at{};  // the last time before it was sent

    bool is_owned_job() const { return is_job && client == Client::library; }
    // A refusal of a possible duplicate has the code `link-lost`, whatever its reason was.
    bool is_refusal() const {
        return error.code == "no-instance" || error.code == "no-route" || error.code == "link-lost";
    }
    // The list of instances lacks a worker that came after the job, or is gone now.
    bool has_end_at(std::optional<HostId> host) const {
        return host == caller || host == receiver || (began != base::never && host == ran_at) ||
               std::ranges::count(instances, host, &Instance::host) > 0;
    }
};

}  // namespace jetway::sim
