// The addresses of direct links: which ones a machine offers, and which ones it may dial.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"

namespace jetway::router {

// The daemon tells the router these facts about this machine's place in the network.
struct OwnAddresses {
    std::vector<std::string> offered{};    // where others may try to dial it, the best first
    std::vector<std::string> observers{};  // routers that can tell it its address outside its NAT
    bool listens = false;
    bool listens_only_on_loopback = false;
    std::string obstacle{};  // why no anchor can be an observer, such as a proxy
    // A public address of a seed. A machine on that seed's network probably shares it.
    std::string seed_host{};

    friend bool operator==(const OwnAddresses&, const OwnAddresses&) = default;
};

// The host of an address, or an empty string if the address is malformed.
std::string host_in(std::string_view address);
bool is_ipv6_host(std::string_view host);
// True for the ranges of RFC 1918, RFC 6598, RFC 3927 and RFC 4193, and for IPv6 link-local ones.
bool is_private_host(std::string_view host);
// True for a unicast IP address that is neither private nor loopback.
bool is_public_ip(std::string_view host);

// `hosts` are the addresses of the interfaces, the best first. `outside_host` is this machine as an
// observer has seen it, or empty. `advertised` addresses come first. The result has no observers.
OwnAddresses own_addresses(const std::vector<base::Address>& listeners,
                           const std::vector<std::string>& hosts, const std::string& outside_host,
                           const std::vector<base::Address>& advertised = {});

// Another machine's address is only a hint. It must have TLS and a numeric unicast host that is
// neither link-local nor one of ours. Loopback counts only if this router listens nowhere else.
bool may_dial_directly(const std::string& address, const OwnAddresses& own);

// True if the address has the same /16, or for IPv6 the same /64, as one that we offer.
bool looks_near(const std::string& address, const OwnAddresses& own);

}  // namespace jetway::router
