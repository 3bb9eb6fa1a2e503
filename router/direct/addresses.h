// The addresses of direct links: which ones a machine offers, and which ones it may dial.
#pragma once

#include <string>
#include <vector>

#include "base/address.h"

namespace jetway::router {

// The daemon tells the router these facts about this machine's place in the network.
struct OwnAddresses {
    std::vector<std::string> offered{};    // where others may try to dial it, the best first
    std::vector<std::string> observers{};  // routers that can tell it its address outside its NAT
    bool listens = false;
    bool listens_only_on_loopback = false;

    friend bool operator==(const OwnAddresses&, const OwnAddresses&) = default;
};

// `hosts` are the addresses of the interfaces, the best first. `outside_host` is this machine as a
// seed has seen it, or empty. The result has no observers.
OwnAddresses own_addresses(const std::vector<base::Address>& listeners,
                           const std::vector<std::string>& hosts, const std::string& outside_host);

// Another machine's address is only a hint. It must have TLS and a numeric unicast host that is
// neither link-local nor one of ours. Loopback counts only if this router listens nowhere else.
bool may_dial_directly(const std::string& address, const OwnAddresses& own);

// True if the address has the same /16, or for IPv6 the same /64, as one that we offer.
bool looks_near(const std::string& address, const OwnAddresses& own);

}  // namespace jetway::router
