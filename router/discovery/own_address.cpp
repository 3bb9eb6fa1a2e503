#include "router/discovery/own_address.h"

#include <algorithm>

#include "envelope/announce.h"

namespace jetway::discovery {

void OwnAddress::set_interfaces(std::vector<std::string> hosts) {
    interfaces_ = std::move(hosts);
    if (!has(source_)) {
        source_.clear();
    }
}

bool OwnAddress::has(const std::string& host) const {
    return interfaces_.empty() ||
           std::find(interfaces_.begin(), interfaces_.end(), host) != interfaces_.end();
}

void OwnAddress::note_source(const std::string& host, bool is_alone) {
    if (host.empty()) {
        return;
    }
    has_connected_ = true;
    if (!base::is_loopback_host(host) && has(host) && (source_.empty() || is_alone)) {
        source_ = host;
    }
}

std::string OwnAddress::host_for(const std::string& wildcard) const {
    const auto fits = [&](const std::string& host) {
        const bool is_ipv6 = host.find(':') != std::string::npos;
        return !host.empty() && !base::is_loopback_host(host) && (wildcard == "::" || !is_ipv6);
    };
    if (fits(source_)) {
        return source_;
    }
    const auto first = std::find_if(interfaces_.begin(), interfaces_.end(), fits);
    return has_connected_ && first != interfaces_.end() ? *first : std::string();
}

std::vector<std::string> OwnAddress::hosts() const {
    std::vector<std::string> hosts = interfaces_;
    std::stable_partition(hosts.begin(), hosts.end(),
                          [this](const std::string& host) { return host == source_; });
    return hosts;
}

std::vector<std::string> OwnAddress::announced(const std::vector<base::Address>& listeners) const {
    std::vector<std::string> addresses;
    for (base::Address address : listeners) {
        if (base::is_wildcard_host(address.host)) {
            address.host = host_for(address.host);
        }
        if (!address.host.empty() && addresses.size() < envelope::max_addresses) {
            addresses.push_back(address.text());
        }
    }
    return addresses;
}

}  // namespace jetway::discovery
