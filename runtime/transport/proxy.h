// Dialling through an HTTP proxy: when to do it, and the layer that asks for the tunnel.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocols/http/proxy.h"
#include "runtime/transport/layers.h"

namespace jetway::transport {

struct ProxySettings {
    std::string url{};     // empty: `https_proxy` of the environment; `none`: no proxy
    std::string bypass{};  // in addition to `no_proxy`, if the proxy is the environment's
};

// Through a proxy, or direct.
using DialRoute = std::optional<http::Proxy>;

// The routes to try, in their order: one or two. A proxy of the settings is the only route. One of
// the environment may be meant for other programs, so the direct route stays.
std::vector<DialRoute> dial_routes(const Target& to, const ProxySettings& settings);

// Error: `proxy`. The peer behind the tunnel must not be the first to send.
std::unique_ptr<Layer> proxy_layer(const http::Proxy& proxy, const Target& to);

}  // namespace jetway::transport
