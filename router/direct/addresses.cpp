#include "router/direct/addresses.h"

#include <algorithm>
#include <charconv>

#include "base/ipv4.h"
#include "envelope/direct.h"

namespace jetway::router {

namespace {

// For IPv6, only global (2000::/3) and unique local (fc00::/7) addresses count. That also leaves
// out the forms that embed an IPv4 address, such as ::ffff:169.254.169.254.
bool is_routable_unicast(std::string_view host) {
    if (const std::optional<std::uint32_t> ip = base::parse_ipv4(host)) {
        const std::uint32_t first = *ip >> 24U;
        return first != 0 && first != 127 && first < 224 && *ip >> 16U != 0xa9fe;
    }
    std::uint16_t group = 0;
    std::from_chars(host.data(), host.data() + host.size(), group, 16);
    return is_ipv6_host(host) && host.find('%') == std::string_view::npos &&
           (group >> 13U == 1 || group >> 9U == 0x7e);
}

bool is_numeric_loopback(const std::string& host) {
    return host != "localhost" && base::is_loopback_host(host);
}

// The text before the fourth group, or before `::`.
std::string_view ipv6_network(std::string_view host) {
    std::size_t end = 0;
    for (int group = 0; group < 4 && end < host.size(); ++group) {
        end = std::min(host.find(':', end + 1), host.size());
    }
    return host.substr(0, std::min(end, host.find("::")));
}

// The first address of each family, the outside address, and then the other interfaces.
std::vector<std::string> hosts_of_listener(const std::string& listener,
                                           const std::vector<std::string>& interfaces,
                                           const std::string& outside_host) {
    if (!base::is_wildcard_host(listener)) {
        return is_routable_unicast(listener) ? std::vector{listener, outside_host}
                                             : std::vector{listener};
    }
    std::vector<std::string> usable = interfaces;
    std::erase_if(usable, [&listener](const std::string& host) {
        return !is_routable_unicast(host) || (is_ipv6_host(host) && !is_ipv6_host(listener));
    });
    std::vector<std::string> hosts;
    for (const bool is_ipv6 : {false, true}) {
        if (const auto first = std::ranges::find(usable, is_ipv6, is_ipv6_host);
            first != usable.end()) {
            hosts.push_back(*first);
        }
    }
    hosts.push_back(outside_host);
    hosts.insert(hosts.end(), usable.begin(), usable.end());
    return hosts;
}

}  // namespace

std::string host_in(std::string_view address) {
    const base::Result<base::Address> parsed = base::parse_address(address);
    return parsed ? parsed->host : std::string();
}

bool is_ipv6_host(std::string_view host) {
    return host.find(':') != std::string_view::npos;
}

bool is_private_host(std::string_view host) {
    if (const std::optional<std::uint32_t> ip = base::parse_ipv4(host)) {
        return *ip >> 24U == 10 || *ip >> 20U == 0xac1 || *ip >> 16U == 0xc0a8 ||
               *ip >> 22U == 0x191 || *ip >> 16U == 0xa9fe;
    }
    return is_ipv6_host(host) &&
           (host.starts_with("fc") || host.starts_with("fd") || host.starts_with("fe80:"));
}

bool is_public_ip(std::string_view host) {
    return is_routable_unicast(host) && !is_private_host(host);
}

OwnAddresses own_addresses(const std::vector<base::Address>& listeners,
                           const std::vector<std::string>& hosts, const std::string& outside_host,
                           const std::vector<base::Address>& advertised) {
    OwnAddresses own;
    const auto offer = [&own](const base::Address& address) {
        if (address.is_encrypted() &&
            (is_routable_unicast(address.host) || is_numeric_loopback(address.host)) &&
            own.offered.size() < envelope::DirectNotice::addresses_max &&
            std::ranges::count(own.offered, address.text()) == 0) {
            own.offered.push_back(address.text());
        }
    };
    for (base::Address address : advertised) {
        if (!is_ipv6_host(address.host) && !base::parse_ipv4(address.host)) {
            address.host = outside_host;  // the other router dials no host names
        }
        offer(address);
    }
    own.listens_only_on_loopback =
        !listeners.empty() && std::ranges::all_of(listeners, [](const base::Address& one) {
            return base::is_loopback_host(one.host);
        });
    for (base::Address address : listeners) {
        if (!address.is_encrypted()) {
            continue;
        }
        own.listens = true;
        for (const std::string& host : hosts_of_listener(address.host, hosts, outside_host)) {
            address.host = host;
            offer(address);
        }
    }
    return own;
}

bool may_dial_directly(const std::string& address, const OwnAddresses& own) {
    const base::Result<base::Address> parsed = base::parse_address(address);
    return parsed && parsed->is_encrypted() &&
           std::ranges::count(own.offered, parsed->text()) == 0 &&
           (is_routable_unicast(parsed->host) ||
            (own.listens_only_on_loopback && is_numeric_loopback(parsed->host)));
}

bool looks_near(const std::string& address, const OwnAddresses& own) {
    const base::Result<base::Address> theirs = base::parse_address(address);
    return theirs && std::ranges::any_of(own.offered, [&theirs](const std::string& text) {
               const base::Result<base::Address> ours = base::parse_address(text);
               if (!ours || is_ipv6_host(ours->host)) {
                   return ours && ipv6_network(ours->host) == ipv6_network(theirs->host);
               }
               const std::optional<std::uint32_t> a = base::parse_ipv4(ours->host);
               const std::optional<std::uint32_t> b = base::parse_ipv4(theirs->host);
               return a && b && *a >> 16U == *b >> 16U;
           });
}

}  // namespace jetway::router
