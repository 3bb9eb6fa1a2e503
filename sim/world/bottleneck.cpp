// The part of World that gives links a rate, a queue and loss.
//
//     written ──► unsent ──► the link's queue, for all its connections ──► delay ──► arrives
#include <algorithm>
#include <utility>

#include "sim/world/world.h"

namespace jetway::sim {

namespace {
constexpr std::size_t packet_bytes = 1'400;
constexpr base::Duration retransmission_delay = std::chrono::milliseconds(200);
}  // namespace

void World::transmit(ConnectionId id, std::uint8_t to, base::Bytes bytes) {
    Connection& connection = *connections_[id];
    if (connection.broken || bytes.empty()) {
        return;
    }
    if (connection.link && bytes.size() >= packet_bytes) {
        host(connection.ends[to].host).bulk_bytes_in += bytes.size();
    }
    const std::size_t bandwidth =
        connection.link ? topology_.links[*connection.link].bandwidth : std::size_t{0};
    if (bandwidth == 0) {
        send_segment(id, to, std::move(bytes));
        return;
    }
    // A slow link delivers little by little. If a long write arrived as a whole, its receiver would
    // hear nothing for so long that it gave the connection up.
    const std::size_t segment_max = std::max<std::size_t>(1'000, bandwidth / 50);
    for (base::ByteView rest = bytes; !rest.empty();) {
        const base::ByteView segment = rest.first(std::min(segment_max, rest.size()));
        connection.to[to].unsent.emplace_back(segment.begin(), segment.end());
        rest = rest.subspan(segment.size());
    }
    release(id, to, false);
}

// Moves unsent bytes into the link's queue: `all` of them, or as many as it takes now.
void World::release(ConnectionId id, std::uint8_t to, bool all) {
    Connection& connection = *connections_[id];
    Direction& way = connection.to[to];
    for (; !way.unsent.empty(); way.unsent.pop_front()) {
        const base::Instant room_at = way.free_at - topology_.links[*connection.link].queue;
        if (!all && room_at > now_) {
            if (!std::exchange(way.waiting, true)) {
                schedule(room_at, EventKind::release, id, 0, to);
            }
            return;
        }
        send_segment(id, to, std::move(way.unsent.front()));
    }
}

void World::send_segment(ConnectionId id, std::uint8_t to, base::Bytes bytes) {
    Connection& connection = *connections_[id];
    Direction& way = connection.to[to];
    way.free_at = now_;
    base::Duration latency = local_latency;
    if (connection.link) {
        const Link& link = topology_.links[*connection.link];
        latency = link.latency;
        if (link.jitter.count() > 0) {
            latency +=
                base::Duration(random_.below(static_cast<std::uint64_t>(link.jitter.count())));
        }
        if (link.bandwidth > 0) {
            const HostId receiver = connection.ends[to].host;
            base::Instant& free_at = !link.line_of
                                         ? bottlenecks_[{*connection.link, receiver}]
                                         : lines_[{*link.line_of, link.line_of == receiver}];
            free_at = std::max(free_at, now_) +
                      base::Duration(bytes.size() * 1'000'000'000 / link.bandwidth);
            way.free_at = free_at;
        }
        std::uint32_t lost = 0;
        const auto packets = static_cast<std::uint32_t>(1 + bytes.size() / packet_bytes);
        for (std::uint32_t i = 0; link.loss_per_mille > 0 && i < packets; ++i) {
            lost += random_.below(1'000) < link.loss_per_mille ? 1U : 0U;
        }
        way.tcp = {.segments = way.tcp.segments + packets + lost,
                   .retransmitted = way.tcp.retransmitted + lost,
                   .round_trip = 2 * link.latency + (way.free_at - now_),
                   .round_trip_min = 2 * link.latency};
        latency += lost > 0 ? 2 * link.latency + retransmission_delay : base::Duration{};
    }
    way.latest = std::max(way.latest, way.free_at + latency);
    way.bytes += bytes.size();
    way.pieces.push_back({std::move(bytes), way.latest});
    schedule(way.latest, EventKind::arrival, id, 0, to);
}

base::TcpStatistics World::tcp_statistics(HostId id, TerminalId terminal) const {
    const auto found = host(id).connections.find(terminal);
    if (found == host(id).connections.end()) {
        return {};
    }
    const Connection& connection = *connections_[found->second];
    const std::uint8_t to = connection.ends[0].host == id ? 1 : 0;
    base::TcpStatistics tcp = connection.to[to].tcp;
    // The peer's kernel answers keepalives as long as the path works, even if its router is paused.
    if (stalled(connection, 0) || stalled(connection, 1) || !connected_to(id, terminal)) {
        tcp.silence = now_ - host(id).router->connections().find(terminal)->terminal.last_heard();
    }
    return tcp;
}

bool World::carries(HostId id, TerminalId terminal) const {
    const std::optional<HostId> other = connected_to(id, terminal);
    if (!other || !is_responsive(id) || !is_responsive(*other)) {
        return false;
    }
    const Connection& connection = *connections_[host(id).connections.at(terminal)];
    return !connection.broken && !connection.forgotten && !stalled(connection, 0) &&
           !stalled(connection, 1) && !(connection.link && states_[*connection.link].has_mtu_hole);
}

}  // namespace jetway::sim
