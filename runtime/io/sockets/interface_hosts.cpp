#include "runtime/io/sockets/interface_hosts.h"

#include <uv.h>

#include <array>
#include <fstream>
#include <span>

namespace jetway::io {

namespace {

std::string default_route_interface() {
    std::ifstream routes("/proc/net/route");
    std::string interface;
    std::string destination;
    std::string rest;
    while (routes >> interface >> destination && std::getline(routes, rest)) {
        if (destination == "00000000") {
            return interface;
        }
    }
    return {};
}

}  // namespace

std::vector<std::string> interface_hosts() {
    uv_interface_address_t* all = nullptr;
    int count = 0;
    if (uv_interface_addresses(&all, &count) != 0) {
        return {};
    }
    const std::string preferred = default_route_interface();
    std::vector<std::string> hosts;
    std::vector<std::string> others;
    for (const uv_interface_address_t& one : std::span(all, static_cast<std::size_t>(count))) {
        std::array<char, INET6_ADDRSTRLEN> text{};
        uv_ip_name(reinterpret_cast<const sockaddr*>(&one.address), text.data(), text.size());
        const std::string host = text.data();
        if (!host.starts_with("fe80:")) {
            (one.name == preferred ? hosts : others).push_back(host);
        }
    }
    uv_free_interface_addresses(all, count);
    hosts.insert(hosts.end(), others.begin(), others.end());
    return hosts;
}

}  // namespace jetway::io
