// InstanceAddress: where an instance of a service listens that doesn't attach to a router. The
// scheme says what it speaks.
//
//   tcp://127.0.0.1:5432               any protocol
//   http://web.lan:8080                HTTP; port 80 unless another one is written
//   https://web.lan                    HTTPS; port 443 unless another one is written
//   unix:///run/db.sock                any protocol, over a Unix socket
//   9p://10.0.0.2:564/srv/web          9P, with the service's directory; `9p://` is optional
//   9p+unix:///run/web.sock!/srv/web   the same over a Unix socket; with `!/`, `9p+` is optional
//
// IPv6 addresses need brackets: `tcp://[fd00::2]:5432`. Host names aren't looked up. Two addresses
// with the same text() are the same instance.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::envelope {

inline constexpr std::size_t max_instance_address = 512;  // bytes

struct InstanceAddress {
    enum class Scheme : std::uint8_t { tcp, http, https, unix_socket, ninep, ninep_unix };

    Scheme scheme = Scheme::tcp;
    std::string host{};      // in lower case, without brackets; empty for a Unix socket
    std::uint16_t port = 0;  // 0 for a Unix socket
    std::string socket{};    // the socket's path, absolute, at most 107 bytes; empty for TCP
    // The directory on a 9P server, and `/` for all others. It is absolute, without empty names,
    // `.`, `..`, or a `/` at the end.
    std::string path = "/";

    // The same address always gives the same text, of at most max_instance_address bytes. It can be
    // parsed.
    std::string text() const;

    bool is_unix_socket() const {
        return scheme == Scheme::unix_socket || scheme == Scheme::ninep_unix;
    }
    // True for a 9P server: its files appear under /svc. All others take byte streams.
    bool speaks_ninep() const { return scheme == Scheme::ninep || scheme == Scheme::ninep_unix; }
    // True if only the router where it is registered connects to it. Other routers connect to 9P
    // servers, too, unless they listen on a Unix socket or on loopback.
    bool is_local() const;

    friend bool operator==(const InstanceAddress&, const InstanceAddress&) = default;
};

// Errors have the code EINVAL and say what was expected.
base::Result<InstanceAddress> parse_instance_address(std::string_view text);

}  // namespace jetway::envelope
