#include "runtime/transport/layers.h"

#include "base/ensure.h"
#include "runtime/io/tls/tls_stream.h"
#include "runtime/transport/websocket.h"

namespace jetway::transport {

namespace {

// Errors: those of runtime/io/tls/tls_stream.h.
class TlsLayer final : public Layer {
public:
    TlsLayer(const Target& target, Role role, const Security& security) : context_(security.tls) {
        using Side = io::TlsStream::Options::Side;
        options_.side = role == Role::dialler ? Side::client : Side::server;
        options_.required = security.certificate_required && !security.admits_anonymous;
        // Browsers that are asked for a certificate give up the WebSocket.
        options_.asked =
            security.certificate_required || target.scheme != Scheme::wss ||
            (!target.needs_no_account && !base::is_loopback_host(target.endpoint.host));
        const io::Endpoint named = target.named_endpoint();
        options_.expected = security.machine.empty() ? named.host : security.machine;
        if (role == Role::dialler && !security.sends_machine_as_sni &&
            io::numeric_addresses(named).empty()) {
            options_.server_name = named.host;
        }
        options_.expected_may_be_address = security.machine.empty();
        options_.any_certificate = security.any_certificate;
        options_.any_name = security.any_name;
    }

    void begin(io::Loop& loop, std::unique_ptr<io::Stream> below, Done done) override {
        stream_ = std::make_unique<io::TlsStream>(
            loop, std::move(below), context_, options_,
            [this, done = std::move(done)](const base::Result<void>& result) {
                const Done copy = done;  // the call may destroy this layer
                if (result) {
                    copy(std::unique_ptr<io::Stream>(std::move(stream_)));
                } else {
                    copy(result.error());
                }
            });
    }

private:
    std::shared_ptr<const io::TlsContext> context_;
    io::TlsStream::Options options_;
    std::unique_ptr<io::TlsStream> stream_;
};

}  // namespace

base::Result<Layers> layers_of(const Target& target, Role role, const Security& security) {
    const bool has_reverse_proxy =
        target.scheme == (role == Role::dialler ? Scheme::wss : Scheme::ws);
    // Routers that share a secret have TLS on every link, whatever its scheme.
    const bool needs_tls =
        security.inner_tls != InnerTls::off && security.tls && security.tls->is_from_secret();
    const InnerTls inner = needs_tls && target.scheme == Scheme::ws ? InnerTls::required
                           : has_reverse_proxy && security.tls      ? security.inner_tls
                                                                    : InnerTls::off;
    Layers layers;
    if (target.is_encrypted() || (needs_tls && !target.is_websocket())) {
        if (!security.tls) {
            return base::Error{"certificate",
                               target.text() + " needs certificates: `jetway certs` makes them"};
        }
        const Security outer = inner == InnerTls::required
                                   ? Security{.tls = io::TlsContext::without_trust(),
                                              .machine = {},
                                              .any_certificate = true}
                                   : security;
        layers.push_back(std::make_unique<TlsLayer>(target, role, outer));
    }
    if (target.is_websocket()) {
        layers.push_back(websocket_layer(target, role, inner,
                                         std::make_unique<TlsLayer>(target, role, security)));
    }
    return layers;
}

Handshakes::Handshakes(io::Loop& loop, std::unique_ptr<io::Stream> socket, Layers layers,
                       Layer::Done done)
    : loop_(loop), layers_(std::move(layers)), done_(std::move(done)) {
    ensure(!layers_.empty(), "there is at least one layer");
    begin(std::move(socket));
}

void Handshakes::begin(std::unique_ptr<io::Stream> below) {
    layers_[next_++]->begin(loop_, std::move(below),
                            [this](base::Result<std::unique_ptr<io::Stream>> above) {
                                if (above && next_ < layers_.size()) {
                                    begin(std::move(*above));
                                    return;
                                }
                                const Layer::Done done = std::move(done_);
                                done(std::move(above));  // may destroy this
                            });
}

}  // namespace jetway::transport
