// The kernel's statistics for a TCP connection.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"

namespace jetway::base {

// All zero for other connections. Behind a proxy, it describes only the part up to the proxy.
struct TcpStatistics {
    std::uint32_t segments = 0;  // with data, since the connection began; both counts wrap around
    std::uint32_t retransmitted = 0;
    Duration round_trip{};
    Duration round_trip_min{};
    bool has_peer_closed = false;  // also if its last bytes aren't read yet
    Duration silence{};            // since the last packet of the peer, also one without data
    std::uint32_t segment_bytes_max = 0;
    Duration busy_time{};            // how long it has had unacknowledged or unsent bytes
    Duration buffer_limited_time{};  // the part of that in which the send buffer was too small
    enum class Bbr : std::uint8_t { unasked, granted, refused };
    Bbr bbr = Bbr::unasked;
};

// A handshake gets this on top of its timeout, for TLS, an upgrade, inner TLS and some losses.
// The peer can influence the round trip, so there is a limit.
constexpr Duration handshake_allowance(Duration round_trip) {
    return std::min<Duration>(8 * round_trip, std::chrono::seconds(10));
}

}  // namespace jetway::base
