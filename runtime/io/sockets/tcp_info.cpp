// The C library's `tcp_info` lacks the newer fields, and its header conflicts with the kernel's. So
// this file is compiled on its own.
#include "runtime/io/sockets/tcp_info.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

namespace jetway::io {

base::TcpStatistics tcp_statistics_of(int descriptor) {
    constexpr std::uint8_t state_close_wait = 8;  // only the C library's header has the name
    tcp_info info{};
    socklen_t length = sizeof(info);
    if (::getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) {
        return {};
    }
    return {.segments = info.tcpi_data_segs_out,
            .retransmitted = info.tcpi_total_retrans,
            .round_trip = std::chrono::microseconds(info.tcpi_rtt),
            .round_trip_min = std::chrono::microseconds(info.tcpi_min_rtt),
            .has_peer_closed = info.tcpi_state == state_close_wait,
            .silence = std::chrono::milliseconds(
                std::min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv)),
            .segment_bytes_max = info.tcpi_snd_mss,
            .busy_time = std::chrono::microseconds(info.tcpi_busy_time),
            .buffer_limited_time = std::chrono::microseconds(info.tcpi_sndbuf_limited)};
}

}  // namespace jetway::io
