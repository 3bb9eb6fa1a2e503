#include "runtime/daemon/certificates/end_to_end.h"

#include "runtime/daemon/clients.h"
#include "runtime/io/tls/tls_stream.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration end_to_end_handshake_timeout = std::chrono::seconds(15);

}  // namespace

struct EndToEnd::Handshake {
    std::unique_ptr<io::Timer> deadline;
    std::unique_ptr<io::TlsStream> stream;
};

EndToEnd::EndToEnd(
    Carriers& carriers, ByteStreams& streams,
    std::function<void(std::unique_ptr<io::Stream>, bool is_standby)> on_issuer_client)
    : carriers_(carriers), streams_(streams), on_issuer_client_(std::move(on_issuer_client)) {
    streams_.on_router_stream([this](const auto& stream) { accept(stream); });
}

EndToEnd::~EndToEnd() {
    streams_.on_router_stream({});
}

void EndToEnd::shake_hands(std::unique_ptr<io::Stream> socket, bool is_client,
                           const std::function<void(Connected)>& done) {
    using Side = io::TlsStream::Options::Side;
    io::Loop& loop = carriers_.loop();
    const auto slot = handshakes_.insert(handshakes_.end(), std::make_unique<Handshake>());
    const auto finish = [this, slot, done](const base::Result<void>& result) {
        if (result) {
            for (const std::string& machine : (*slot)->stream->certified()) {
                streams_.set_tls_version(machine, (*slot)->stream->version());
            }
        }
        std::unique_ptr<io::Stream> stream = std::move((*slot)->stream);
        handshakes_.erase(slot);
        done(result ? Connected(std::move(stream)) : result.error());
    };
    (*slot)->deadline = std::make_unique<io::Timer>(loop, [finish] {
        finish(base::Error{"timeout", "its router didn't finish the TLS handshake in time"});
    });
    (*slot)->deadline->set(loop.now() + end_to_end_handshake_timeout);
    const io::TlsStream::Options options{.side = is_client ? Side::client : Side::server,
                                         .expected = socket->peer_name(),
                                         .required = true};
    (*slot)->stream =
        std::make_unique<io::TlsStream>(loop, std::move(socket), tls_, options, finish);
}

void EndToEnd::connect(const std::string& machine, std::string_view purpose,
                       const std::function<void(Connected)>& done) {
    Connected socket = tls_ ? streams_.mesh_sockets().open(machine, purpose)
                            : base::Error{"certificate", "this router has no certificates"};
    if (!socket) {
        return done(socket.error());
    }
    shake_hands(std::move(*socket), true, done);
}

void EndToEnd::open_tunnel(const router::Tunnels::Open& wanted) {
    const base::Instant began = carriers_.loop().now();
    connect(wanted.machine, for_tunnel, [this, began, id = wanted.tunnel](Connected stream) {
        const base::Instant now = carriers_.loop().now();
        router::Tunnels& tunnels = carriers_.router().tunnels(now);
        if (!stream) {
            return tunnels.on_open_failed(id, stream.error(), now);
        }
        router::Arrival arrival = arrival_of(router::Entry::dialled, **stream);
        arrival.round_trip = (now - began) / 2;
        carriers_.carry(tunnels.on_opened(id, std::move(arrival), now), std::move(*stream));
    });
}

void EndToEnd::accept(const std::shared_ptr<router::StreamEnd>& stream) {
    const std::string& machine = stream->use().machine;
    const std::string& purpose = stream->use().address;
    const base::Instant began = carriers_.loop().now();
    if (!tls_ || (purpose != for_tunnel && purpose != for_issuer && purpose != for_standby)) {
        return stream->reset({"forbidden", tls_ ? "its router doesn't know this purpose"
                                                : "its router uses no certificates"},
                             began);
    }
    if (accepting_.size() + accepting_.count(machine) >= accepted_handshakes_max) {
        const std::string why = "too many handshakes of tunnels are unfinished";
        carriers_.router().note_limit("tunnels", "other machines", why, began);
        return stream->reset({"overloaded", why}, began);
    }
    std::unique_ptr<io::Stream> socket = streams_.mesh_sockets().accept(stream);
    if (!socket) {
        return;
    }
    accepting_.insert(machine);
    shake_hands(std::move(socket), false, [this, began, machine, purpose](Connected connected) {
        const base::Instant now = carriers_.loop().now();
        accepting_.erase(accepting_.find(machine));
        if (!connected) {
            carriers_.report_tls(machine, connected.error());
        } else if (purpose != for_tunnel) {
            on_issuer_client_(std::move(*connected), purpose == for_standby);
        } else {
            router::Arrival arrival = arrival_of(router::Entry::network_listener, **connected);
            // The name in the stream is only a claim, and limits must not count for another machine.
            arrival.peer_address = (*connected)->peer_certificate()->subject();
            arrival.round_trip = (now - began) / 2;
            carriers_.carry(carriers_.router().tunnels(now).accepted(std::move(arrival), now),
                            std::move(*connected));
        }
    });
}

}  // namespace jetway::daemon
