// The layer that carries a stream of frames inside a WebSocket (RFC 6455).
#pragma once

#include <memory>

#include "runtime/transport/layers.h"

namespace jetway::transport {

// Errors: those of http::UpgradeServer, http::UpgradeClient and the stream below. Write only whole
// frames to the Stream that it gives. That Stream has one more error, `websocket`: the peer broke
// the protocol. `tls` runs inside the WebSocket if both ends agree on that.
std::unique_ptr<Layer> websocket_layer(const Target& target, Role role,
                                       InnerTls inner = InnerTls::off,
                                       std::unique_ptr<Layer> tls = nullptr);

}  // namespace jetway::transport
