#include "runtime/transport/listener.h"

namespace jetway::transport {
namespace {

// A port check closes at once, and gets the usual error.
constexpr base::Duration abandoned_after = std::chrono::milliseconds(100);

// The host of "10.0.0.2:41000" or "[::1]:41000"; empty for a Unix socket.
std::string host_of(const io::Stream& stream, const Target& at) {
    if (at.scheme == Scheme::unix_socket) {
        return {};
    }
    const std::string& name = stream.peer_name();
    return name.substr(0, name.rfind(':'));
}

}  // namespace

// An accepted connection that has not finished its handshakes.
struct Listener::Handshake {
    Handshake(Listener& owner, std::unique_ptr<io::Stream> socket, Layers layers,
              base::Duration timeout)
        : peer(socket->peer_name()),
          address(host_of(*socket, owner.at_)),
          deadline(owner.loop_,
                   [this, &owner] {
                       owner.finish(
                           *this,
                           base::Error{"timeout", "the peer didn't finish the handshake in time"});
                   }),
          handshakes(owner.loop_, std::move(socket), std::move(layers),
                     [this, &owner](base::Result<std::unique_ptr<io::Stream>> result) {
                         owner.finish(*this, std::move(result));
                     }) {
        deadline.set(owner.loop_.now() + timeout);
    }

    std::string peer;
    std::string address;
    io::Timer deadline;
    Handshakes handshakes;
};

base::Result<std::unique_ptr<Listener>> Listener::open(io::Loop& loop, Target at, Shared shared,
                                                       GetSecurity security, OnReady on_ready) {
    if (const base::Result<Layers> layers = layers_of(at, Role::listener, security()); !layers) {
        return layers.error();
    }
    std::unique_ptr<Listener> made(new Listener(loop, std::move(at), std::move(shared),
                                                std::move(security), std::move(on_ready)));
    Listener* self = made.get();
    auto socket = io::Listener::open(
        loop, self->at_.endpoint,
        [self](std::unique_ptr<io::Stream> stream) { self->accept(std::move(stream)); },
        self->at_.is_ipv6_only);
    if (!socket) {
        return socket.error();
    }
    self->socket_ = std::move(*socket);
    self->socket_->leave_free(self->at_.left_free);
    self->at_.endpoint = self->socket_->bound();
    return made;
}

Listener::Listener(io::Loop& loop, Target at, Shared shared, GetSecurity security, OnReady on_ready)
    : loop_(loop),
      at_(std::move(at)),
      shared_(std::move(shared)),
      security_(std::move(security)),
      on_ready_(std::move(on_ready)) {}

Listener::~Listener() {
    for (const auto& [key, handshake] : unfinished_) {
        shared_.admission.release(handshake->address);
    }
}

base::Result<void> Listener::set_target(const Target& at) {
    if (const base::Result<Layers> layers = layers_of(at, Role::listener, security_()); !layers) {
        return layers.error();
    }
    const io::Endpoint bound = at_.endpoint;
    at_ = at;
    at_.endpoint = bound;
    return {};
}

void Listener::accept(std::unique_ptr<io::Stream> socket) {
    base::Result<Layers> layers = layers_of(at_, Role::listener, security_());
    if (!layers) {
        refuse(socket->peer_name(), layers.error());
        return;
    }
    if (layers->empty()) {
        shared_.admission.count_accepted();
        const OnReady ready = on_ready_;
        ready(std::move(socket));  // may destroy this
        return;
    }
    // A busy router must not spend a handshake on each caller that has given up in its queue.
    const base::TcpStatistics tcp = socket->tcp_statistics();
    if (tcp.has_peer_closed && tcp.silence >= abandoned_after) {
        // If this router is later than any peer would wait, its own load is the cause.
        const bool is_overloaded = tcp.silence >= shared_.admission.limits().timeout;
        refuse(socket->peer_name(),
               {"timeout", "the peer gave up before this router had time for it",
                base::Cause::of(is_overloaded ? base::cause::overload : base::cause::hang_up)});
        return;
    }
    if (const auto bound = shared_.admission.admit(host_of(*socket, at_))) {
        refuse(
            socket->peer_name(),
            {std::string(*bound),
             *bound == "handshakes" ? "more handshakes are unfinished than limits.handshakes allows"
                                    : "more handshakes from this address are unfinished than "
                                      "limits.handshakes_per_address allows"});
        return;
    }
    const HandshakeLimits& limits = shared_.admission.limits();
    const base::Duration allowance =
        limits.is_timeout_fixed ? base::Duration{} : base::handshake_allowance(tcp.round_trip);
    auto handshake = std::make_unique<Handshake>(*this, std::move(socket), std::move(*layers),
                                                 limits.timeout + allowance);
    Handshake* key = handshake.get();
    unfinished_.emplace(key, std::move(handshake));
}

void Listener::finish(Handshake& handshake, base::Result<std::unique_ptr<io::Stream>> result) {
    // The handshake is the caller, so it must live until the end of this call.
    const auto node = unfinished_.extract(&handshake);
    shared_.admission.release(handshake.address);
    if (!result) {
        refuse(handshake.peer, result.error());
        return;
    }
    shared_.admission.count_accepted();
    const OnReady ready = on_ready_;
    ready(std::move(*result));  // may destroy this
}

void Listener::refuse(const std::string& peer, const base::Error& why) {
    shared_.admission.count_refused(why.code);
    // Monitors and port scanners do this all day, from any address.
    const bool is_probe = why.cause.code == base::cause::hang_up || why.code == "EOF" ||
                          why.code == "ECONNRESET" || why.code == "EPIPE";
    // The text of a socket's error has the peer's port.
    const std::string kind =
        why.code + ' ' + (why.code.starts_with('E') ? "" : why.detail) + why.cause.code;
    const auto report = failures_.note(
        is_probe ? kind : peer.substr(0, peer.rfind(':')) + ' ' + kind,
        {is_probe ? base::Report::Level::info : base::Report::Level::warning,
         base::event::handshake_refused,
         why.cause.after(
             {{"at", at_.text()}, {"peer", peer}, {"code", why.code}, {"why", why.detail}})},
        loop_.now());
    if (report) {
        shared_.on_report(*report);
    }
}

}  // namespace jetway::transport
