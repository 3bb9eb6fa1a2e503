// Target: where to listen or to dial, and how the frames travel there. It is a plain value: nothing
// is looked up or checked.
//
//     unix_socket, tcp    the frame stream itself
//     tls                 the frame stream inside TLS
//     ws, wss             WebSocket messages of whole frames, inside TLS for wss
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/address.h"
#include "runtime/io/sockets/endpoint.h"

namespace jetway::transport {

using Scheme = base::Address::Scheme;

struct Target {
    Scheme scheme = Scheme::tcp;
    io::Endpoint endpoint;
    // The host as it was written, if `endpoint` has one of its addresses. May be empty.
    std::string host_name;
    std::string path;  // ws and wss: of the request, "/" at least; empty for the others
    // For listeners with ws and wss: web pages from these origins may connect, and also those from
    // the listener's own host. `*`: all.
    std::vector<std::string> origins;
    // Then a listener with wss asks for no certificate, and one on loopback admits its own host's pages.
    bool needs_no_account = true;
    std::uint32_t max_frame = 16U << 20U;  // ws and wss: limits.max_frame, bytes
    // For listeners: how many file descriptors it leaves to others.
    std::size_t left_free = 0;
    bool is_ipv6_only = false;               // of a listener: see io::Listener
    std::optional<std::uint16_t> from_port;  // of a dial: see io::Dialler

    Target() = default;
    // An address as it is written.
    Target(const base::Address& address);
    // TCP or a Unix socket, without a layer.
    Target(io::Endpoint plain);
    // Not for Unix sockets.
    Target(Scheme how, io::Endpoint tcp, std::string request_path = {});

    bool is_encrypted() const { return scheme == Scheme::tls || scheme == Scheme::wss; }
    bool is_websocket() const { return scheme == Scheme::ws || scheme == Scheme::wss; }

    // The endpoint as proxies, TLS and HTTP must see it.
    io::Endpoint named_endpoint() const {
        return host_name.empty() ? endpoint : io::Endpoint::tcp(host_name, endpoint.port);
    }

    // "10.0.0.2:9001", "/run/jetway/a.sock", "tls://10.0.0.2:9001", "wss://host:443/path"
    std::string text() const;

    friend bool operator==(const Target&, const Target&) = default;
};

}  // namespace jetway::transport
