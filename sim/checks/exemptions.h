// The exemptions from the simulator's checks. In a calm period or under a single fault, a failed call
// passes only by an entry of this table, and so does a check that is left out. Each use is counted.
// `jetway sim --without NAME` turns an entry off, and so finds a run that needs it.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace jetway::sim {

enum class Exemption : std::uint8_t {
    mesh_starts,
    outage,
    outage_hides_error,
    own_router_ends,
    client_fails,
    no_session,
    stream_at_restart,
    no_instance_left,
    breaker,
    short_queue,
    hop_limit,
    path_changed,
    false_routes,
    corrupted_bytes,
    server_ill,
    worker_crashes,
};

struct ExemptionRule {
    std::string_view name;
    bool is_known_fault;  // of the product: mend it, and delete the entry
    std::string_view reason;
};

// clang-format off
inline constexpr std::array<ExemptionRule, 16> exemption_rules = {{
    {"mesh-starts", false, "A call, or an attempt at a direct link, can fail until the machines have found each other."},
    {"outage", false, "A call can fail while a fault breaks its path, or ends its instance."},
    {"outage-hides-error", false, "An error or an answer is lost if no route leads back. The caller's timeout ends the call."},
    {"own-router-ends", false, "A router that ends without a hand-over loses the calls of its programs."},
    {"client-fails", false, "A client that disconnects or doesn't read loses envelopes, and gets no new ones."},
    {"no-session", false, "A client without a session loses envelopes when its router restarts."},
    {"stream-at-restart", false, "A stream breaks when the router at one of its ends restarts."},
    {"no-instance-left", false, "A new call fails while all instances of its service or its receiver are drained or stopping."},
    {"breaker", false, "A circuit breaker refuses calls for a while after a failure, during a trial, or beyond its limit of requests."},
    {"short-queue", false, "A small limits.queue has no room for the envelopes that are sent before a HOLD arrives."},
    {"hop-limit", false, "A low hop limit ends calls and also their answers and errors."},
    {"path-changed", false, "Requests can be reordered, and answers marked, when their route, connection or pool changes."},
    {"false-routes", false, "A lying neighbour, or a second machine of the same name, attracts calls."},
    {"corrupted-bytes", false, "A router can't notice changed bits on a link without TLS. Only bounds and recovery are checked."},
    {"server-ill", false, "A connection fails if no server is well, or if the retries around an ill one are used up."},
    {"worker-crashes", false, "A job without reruns left fails if its worker crashes or exceeds run_timeout."},
}};
// clang-format on

using ExemptionCounts = std::array<std::uint64_t, exemption_rules.size()>;

// `--without` still takes the names of these mended faults.
inline constexpr std::array<std::string_view, 2> former_exemptions = {"route-wait-too-short",
                                                                      "stop-resumes-no-link"};

}  // namespace jetway::sim
