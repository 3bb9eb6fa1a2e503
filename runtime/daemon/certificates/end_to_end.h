// EndToEnd: mutual TLS with the router of any machine, inside a byte stream of the mesh. It opens
// and accepts the router's tunnels, and the connections for renewals.
//
// A stream to the service `router` asks for this. Its `address` is the purpose: `tunnel`, `issuer` or `standby`.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <set>
#include <string>

#include "runtime/daemon/carriers.h"
#include "runtime/daemon/streams/byte_streams.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

class EndToEnd {
public:
    static constexpr std::string_view for_tunnel = "tunnel";
    static constexpr std::string_view for_issuer = "issuer";
    static constexpr std::string_view for_standby = "standby";
    // Until TLS is done, nothing is known about who asks. But a confined member can't claim another
    // name, and each name gets half of what the others have left.
    static constexpr std::size_t accepted_handshakes_max = 1'024;

    using Connected = base::Result<std::unique_ptr<io::Stream>>;
    // `on_issuer_client` gets the connections that others have opened `for_issuer` or `for_standby`. Both references
    // are borrowed.
    EndToEnd(Carriers& carriers, ByteStreams& streams,
             std::function<void(std::unique_ptr<io::Stream>, bool is_standby)> on_issuer_client);
    ~EndToEnd();
    EndToEnd(const EndToEnd&) = delete;
    EndToEnd& operator=(const EndToEnd&) = delete;

    // Without certificates, all connections fail.
    void set_tls(std::shared_ptr<const io::TlsContext> tls) { tls_ = std::move(tls); }
    // `done` is called once, perhaps from here.
    void connect(const std::string& machine, std::string_view purpose,
                 const std::function<void(Connected)>& done);
    void open_tunnel(const router::Tunnels::Open& wanted);

private:
    struct Handshake;

    void accept(const std::shared_ptr<router::StreamEnd>& stream);
    void shake_hands(std::unique_ptr<io::Stream> socket, bool is_client,
                     const std::function<void(Connected)>& done);

    Carriers& carriers_;
    ByteStreams& streams_;
    std::function<void(std::unique_ptr<io::Stream>, bool is_standby)> on_issuer_client_;
    std::shared_ptr<const io::TlsContext> tls_;
    std::list<std::unique_ptr<Handshake>> handshakes_;
    std::multiset<std::string> accepting_;  // the machine of each accepted one of `handshakes_`
};

}  // namespace jetway::daemon
