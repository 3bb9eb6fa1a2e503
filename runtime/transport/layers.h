// Layers: what lies between a socket and the stream of frames.
//
//     socket -> [proxy] -> [TLS] -> [WebSocket [-> TLS]] -> stream of frames
//
// Each Layer takes the Stream below it, does its handshake there, and gives a new Stream that owns
// the one below. layers_of says which layers a scheme has; Handshakes runs them in order.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/stream.h"
#include "runtime/io/tls/tls_context.h"
#include "runtime/transport/target.h"

namespace jetway::transport {

// Our side of the connection.
enum class Role : std::uint8_t { dialler, listener };

// TLS inside the WebSocket, between routers. A reverse proxy such as nginx ends the outer TLS, so
// this is for a dialler with wss:// and a listener with ws://. A dialler that requires it accepts
// any outer certificate. It is `off` for all connections but those between routers.
enum class InnerTls : std::uint8_t { off, offered, required };

// How TLS is used for a connection. Callers get a new one for each connection. So new certificates
// apply to new connections, and open connections stay open.
struct Security {
    std::shared_ptr<const io::TlsContext> tls;  // null: no TLS
    // Dialler: the machine that the peer's certificate must name; empty for the host that is
    // dialled.
    std::string machine;
    bool any_certificate = false;  // dialler: the peer's certificate isn't verified
    // Listener: the peer must show a certificate.
    bool certificate_required = false;
    InnerTls inner_tls = InnerTls::off;
    // Listener: a peer without a certificate gets in all the same. It may want to join.
    bool admits_anonymous = false;
    // Dialler: SNI names `machine`, also if the host that is dialled has a name.
    bool sends_machine_as_sni = false;
    // Dialler: the peer's certificate is verified, but the caller compares its name.
    bool any_name = false;
    // Dialler: both ends dial, and this one does the listener's part of the handshakes.
    bool is_server = false;
};

class Layer {
public:
    using Done = std::function<void(base::Result<std::unique_ptr<io::Stream>>)>;

    Layer() = default;
    virtual ~Layer() = default;  // cancels: `done` isn't called any more
    Layer(const Layer&) = delete;
    Layer& operator=(const Layer&) = delete;

    // Starts the handshake; called once. `done` is called exactly once, never from here, and may
    // destroy the Layer. If the handshake fails, the peer is told before `done` is called. Timeouts
    // are left to the caller.
    virtual void begin(io::Loop& loop, std::unique_ptr<io::Stream> below, Done done) = 0;
};

using Layers = std::vector<std::unique_ptr<Layer>>;

// In the order of their handshakes; none for tcp and Unix sockets. Error: `certificate` if the
// target needs TLS and there are no certificates.
base::Result<Layers> layers_of(const Target& target, Role role, const Security& security);

// Runs the handshakes of all layers, one after the other. The destructor cancels: it closes the
// connection, and `done` isn't called any more.
class Handshakes {
public:
    // There is at least one layer. `done` is called exactly once, never from the constructor, and
    // may destroy this.
    Handshakes(io::Loop& loop, std::unique_ptr<io::Stream> socket, Layers layers, Layer::Done done);
    Handshakes(const Handshakes&) = delete;
    Handshakes& operator=(const Handshakes&) = delete;

private:
    void begin(std::unique_ptr<io::Stream> below);

    io::Loop& loop_;
    Layers layers_;
    std::size_t next_ = 0;
    Layer::Done done_;
};

}  // namespace jetway::transport
