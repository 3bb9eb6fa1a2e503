#include "sim/world/tunnel_sockets.h"

#include <algorithm>
#include <utility>

namespace jetway::sim {

namespace {

// Twice gives the same bytes again. `position` counts the bytes of one direction.
void scramble(std::span<std::uint8_t> bytes, std::uint64_t& position) {
    for (std::uint8_t& byte : bytes) {
        byte ^= static_cast<std::uint8_t>((++position * 0x9e3779b97f4a7c15U) >> 56U);
    }
}

base::Bytes certificate_of(const router::Router& router) {
    const std::string line = router.options().machine + "\n";
    return {line.begin(), line.end()};
}

}  // namespace

void TunnelSockets::Socket::send(base::Bytes bytes) {
    scramble(bytes, sent_count);
    const auto owner = std::make_shared<base::Bytes>(std::move(bytes));
    end->send(*owner, &owner, of.now_);
}

void TunnelSockets::Socket::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) {
    base::append(received, bytes);
    scramble(std::span(received).last(bytes.size()), received_count);
    end->passed_on(bytes.size());
    of.has_news_ = true;
}

void TunnelSockets::Socket::on_broken(const base::Error& why) {
    is_gone = true;
    note_closed(why);
}

void TunnelSockets::Socket::note_closed(const base::Error& why) {
    closed_there = why;
    of.has_news_ = true;
}

void TunnelSockets::open(const router::Tunnels::Open& wanted) {
    Socket& socket = sockets_.emplace_back(*this, wanted.tunnel);
    const auto end = router_.stream_ends(now_).open_to_router(wanted.machine, "tunnel", socket);
    if (end) {
        socket.end = *end;
        socket.send(certificate_of(router_));
    } else {
        sockets_.pop_back();
        router_.tunnels(now_).on_open_failed(wanted.tunnel, end.error(), now_);
    }
}

void TunnelSockets::accept(const std::shared_ptr<router::StreamEnd>& end) {
    Socket& socket = sockets_.emplace_back(*this, 0);
    socket.end = end;
    if (!router_.stream_ends(now_).accept(*end, socket)) {
        sockets_.pop_back();
    }
}

void TunnelSockets::shake_hands(Socket& socket) {
    const auto line_end = std::ranges::find(socket.received, '\n');
    if (line_end == socket.received.end()) {
        return;
    }
    const std::string name(socket.received.begin(), line_end);
    socket.received.erase(socket.received.begin(), line_end + 1);
    const bool has_dialled = socket.tunnel != 0;
    router::Arrival arrival{
        .by = has_dialled ? router::Entry::dialled : router::Entry::network_listener,
        .peer_address = name,
        .encrypted = true,
        .certified = {name},
        .round_trip = (now_ - socket.began) / (has_dialled ? 2 : 1)};
    certify_(arrival);
    if (has_dialled) {
        socket.terminal = router_.tunnels(now_).on_opened(socket.tunnel, arrival, now_);
    } else {
        socket.send(certificate_of(router_));
        socket.terminal = router_.tunnels(now_).accepted(arrival, now_);
    }
    if (socket.terminal == 0) {
        socket.end->reset({"closed", "the other router closed the connection"}, now_);
        socket.is_closed_here = socket.is_gone = true;
    }
}

void TunnelSockets::deliver(Socket& socket) {
    if (socket.terminal == 0) {
        shake_hands(socket);
    }
    if (socket.terminal != 0 && !socket.received.empty()) {
        router_.on_bytes(socket.terminal, std::exchange(socket.received, {}), nullptr, now_);
    }
    if (!socket.closed_there) {
        return write(socket.terminal);
    }
    socket.is_closed_here = true;
    socket.end->end(now_);
    if (socket.terminal != 0) {
        router_.on_closed(socket.terminal, socket.closed_there->detail, now_);
    } else {
        router_.tunnels(now_).on_open_failed(socket.tunnel, *socket.closed_there, now_);
    }
}

void TunnelSockets::turn() {
    if (!std::exchange(has_news_, false)) {
        return;
    }
    for (Socket& socket : sockets_) {
        if (!socket.is_closed_here) {
            deliver(socket);
        }
    }
    sockets_.remove_if([](const Socket& socket) { return socket.is_gone; });
}

TunnelSockets::Socket* TunnelSockets::find(router::TerminalId terminal) {
    const auto found = std::ranges::find_if(sockets_, [terminal](const Socket& socket) {
        return terminal != 0 && socket.terminal == terminal && !socket.is_closed_here;
    });
    return found != sockets_.end() ? &*found : nullptr;
}

void TunnelSockets::flush(Socket& socket) {
    terminal::OutputQueue* output = router_.output(socket.terminal);
    if (output != nullptr && output->has_waiting()) {
        base::Bytes bytes;
        for (const base::Chunk& chunk : output->take()) {
            base::append(bytes, chunk.view());
        }
        output->written(bytes.size());
        socket.send(std::move(bytes));
    }
}

void TunnelSockets::write(router::TerminalId terminal) {
    if (Socket* socket = find(terminal); socket != nullptr && socket->end->room() > 0) {
        flush(*socket);
    }
}

void TunnelSockets::close(router::TerminalId terminal) {
    if (Socket* socket = find(terminal)) {
        flush(*socket);
        socket->end->end(now_);
        socket->is_closed_here = true;
    }
}

}  // namespace jetway::sim
