// The part of Peering that keeps a second connection beside each link. It carries only byte streams,
// so their bulk doesn't hold up the envelopes on the link's own connection (docs/protocol.md, "The
// second connection").
//
//   the link is up ──► the end that dialled it dials again ──HELLO──► the second connection is up
//                               ▲                                                  │
//                               └──────────────── after a while ◄── it breaks ─────┘
//
// A suspended link keeps its second connection. A link that is down has none.
#include "router/links/peering.h"

namespace jetway::router {

using Level = base::Report::Level;

// True if this end has to dial the second connection, or a replacement for a silent one.
bool Peering::lacks_streams(const Neighbour& neighbour) const {
    const Connection* carrier = of_.connections.find(neighbour.terminal);
    return carrier != nullptr && carrier->terminal.dialled() &&
           (neighbour.stream_terminal == 0 ||
            (is_silent(neighbour.stream_terminal) && !neighbour.mtu.has_failed()));
}

// For a new link. Until then, streams share the link's own connection.
base::Instant Peering::second_connection_due(const Neighbour& neighbour, Connection& own,
                                             base::Instant now) {
    constexpr std::uint64_t deferral_min_ms = 30'000;
    constexpr std::uint64_t deferral_spread_ms = 90'000;
    if (!lacks_streams(neighbour)) {
        return base::never;
    }
    own.defers_second_connection =
        own.arrival.is_peer_overloaded || listener_.defers_second_connections();
    return own.defers_second_connection
               ? now +
                     std::chrono::milliseconds(deferral_min_ms + random_.below(deferral_spread_ms))
               : now;
}

void Peering::hurry_second_connection(Connection& own, base::Instant now) {
    own.defers_second_connection = false;
    dials_.hurry(own.terminal.peer_machine(), now);
}

// Completes our HELLO on a second connection that we dialled. The session says which link it is for.
void Peering::offer_streams(Neighbour& neighbour, Connection& connection, envelope::Hello& hello) {
    hello.for_streams = true;
    hello.session = neighbour.session.id();
    abandon(std::exchange(neighbour.stream_terminal, connection.terminal.id()), "it is silent");
    connection.neighbour = neighbour.id;
}

void Peering::accept_for_streams(Connection& connection, const envelope::Hello& hello,
                                 base::Instant now) {
    Neighbour* neighbour = neighbours_.to(hello.machine_id);
    if (neighbour == nullptr || hello.incarnation != neighbour->incarnation ||
        hello.session != neighbour->session.id()) {
        // This is no refusal to warn of: a short-lived link can end during the handshake.
        listener_.close(connection, "silent", "the link that it belongs to is dead here");
        return;
    }
    Connection* old = of_.connections.find(neighbour->stream_terminal);
    welcome(*neighbour, connection, hello, now);
    of_.connections.arm(connection);
    if (old != nullptr && old != &connection) {
        refuse(*old, "duplicate", "the byte streams go on over another connection");
    }
    if (std::exchange(neighbour->had_streams, true) && !neighbour->mtu.has_failed()) {
        listener_.on_streams_replaced(*neighbour);
    }
}

void Peering::on_streams_ended(Neighbour& neighbour, const Connection& connection,
                               base::Instant now) {
    neighbour.stream_terminal = 0;
    report(Level::debug, "second connection lost",
           {{"peer", neighbour.machine},
            {"code", connection.terminal.closing_code()},
            {"why", connection.terminal.closing_message()}});
    if (lacks_streams(neighbour)) {
        dials_.set_down(neighbour.machine, connection.terminal.opened_at(), now, random_);
    }
}

void Peering::end_streams(Neighbour& neighbour) {
    if (Connection* second = of_.connections.find(std::exchange(neighbour.stream_terminal, 0))) {
        listener_.close(*second, "shutdown", "the link that it belongs to has ended");
    }
}

}  // namespace jetway::router
