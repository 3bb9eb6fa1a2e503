#include "runtime/daemon/streams/network_guard.h"

#include <net/if.h>

#include <utility>

#include "base/address.h"
#include "config/trusted_networks.h"
#include "protocols/http/proxy.h"
#include "protocols/http/query.h"

namespace jetway::daemon {

namespace {

io::HostPair host_pair_of(const io::Stream& client) {
    return {.local = std::string(http::host_of(client.local_name())),
            .peer = std::string(http::host_of(client.peer_name()))};
}

}  // namespace

// A pattern gets no warning, since it is meant for interfaces that come and go.
bool NetworkGuard::set_networks(const std::vector<std::string>& networks) {
    if (std::exchange(networks_, networks) == networks) {
        return false;
    }
    for (const std::string& entry : networks) {
        if (!http::is_address_range(entry) && entry.find('*') == std::string::npos &&
            ::if_nametoindex(entry.c_str()) == 0) {
            carriers_.report({base::Report::Level::warning,
                              "unknown interface",
                              {{"why", "`trusted_networks` names " + entry +
                                           ", which this machine doesn't have"},
                               {"do", "compare it with `ip link`, unless it is created later"}}});
        }
    }
    return true;
}

bool NetworkGuard::trusts(const io::Stream& client) const {
    return client.peer_credentials().known || trusts(host_pair_of(client));
}

bool NetworkGuard::trusts(const io::HostPair& hosts) const {
    if (base::is_loopback_host(hosts.peer) || config::is_in_networks(networks_, {hosts.peer, {}})) {
        return true;
    }
    const io::PeerRoute route = io::look_up_route(hosts);
    return route.is_local || config::is_in_networks(networks_, {hosts.peer, route.interface});
}

bool NetworkGuard::admits(const io::HostPair& hosts) {
    if (networks_.empty() || trusts(hosts)) {
        return true;
    }
    if (http::is_address(hosts.peer)) {  // a client that has reset its connection has none
        const std::string interface = io::look_up_route(hosts).interface;
        carriers_.router().note_limit(
            "trustedNetworks", "other networks",
            hosts.peer + " was refused at " + hosts.local +
                ", because it is outside `trusted_networks`" +
                (interface.empty() ? "" : ": its interface is " + interface),
            carriers_.loop().now());
    }
    return false;
}

bool NetworkGuard::admits(const io::Stream& client) {
    return networks_.empty() || client.peer_credentials().known || admits(host_pair_of(client));
}

}  // namespace jetway::daemon
