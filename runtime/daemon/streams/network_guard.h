// NetworkGuard: applies `trusted_networks` to the clients of DNS, virtual IPs, forwards and the proxy.
//
// A client belongs to an interface if the route back to it leads there (RFC 3704, section 2.2). So
// a client that forges its address gets no answer, and an interface may appear at any time.
#pragma once

#include <string>
#include <vector>

#include "runtime/daemon/carriers.h"
#include "runtime/io/sockets/route_lookup.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::daemon {

class NetworkGuard {
public:
    explicit NetworkGuard(Carriers& carriers) : carriers_(carriers) {}

    // Returns true if they have changed. Warns of interfaces that don't exist.
    bool set_networks(const std::vector<std::string>& networks);
    // Both count and report a refusal. Without networks, they admit everybody: then the listeners
    // are on loopback, or the file says `insecure`.
    bool admits(const io::HostPair& hosts);
    bool admits(const io::Stream& client);

    // True for this machine, and for a peer in one of the networks.
    bool trusts(const io::HostPair& hosts) const;
    bool trusts(const io::Stream& client) const;

private:
    Carriers& carriers_;
    std::vector<std::string> networks_;
};

}  // namespace jetway::daemon
