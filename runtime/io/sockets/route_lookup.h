// Asks the kernel which way packets to a peer take, as `ip route get` does.
#pragma once

#include <string>

namespace jetway::io {

struct HostPair {
    std::string local;  // IP addresses of one family
    std::string peer;
};

struct PeerRoute {
    bool is_local = false;     // the peer is this machine
    std::string interface {};  // empty if it is unknown, and for an IPv6 link-local peer
};

PeerRoute look_up_route(const HostPair& hosts);

}  // namespace jetway::io
