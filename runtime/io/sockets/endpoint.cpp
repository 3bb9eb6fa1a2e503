#include "runtime/io/sockets/endpoint.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>

#include <array>
#include <cstddef>
#include <cstring>

#include "runtime/io/loop/handle.h"

namespace jetway::io {
std::string Endpoint::text() const {
    if (kind == Kind::unix_socket) {
        return path;
    }
    const bool bracketed = host.find(':') != std::string::npos;
    return (bracketed ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

Endpoint SocketAddress::endpoint() const {
    std::array<char, INET6_ADDRSTRLEN> text{};
    if (family() == AF_INET) {
        const auto* in = reinterpret_cast<const sockaddr_in*>(&storage);
        inet_ntop(AF_INET, &in->sin_addr, text.data(), text.size());
        return Endpoint::tcp(text.data(), ntohs(in->sin_port));
    }
    if (family() == AF_INET6) {
        const auto* in = reinterpret_cast<const sockaddr_in6*>(&storage);
        if (IN6_IS_ADDR_V4MAPPED(&in->sin6_addr)) {
            inet_ntop(AF_INET, &in->sin6_addr.s6_addr[12], text.data(), text.size());
        } else {
            inet_ntop(AF_INET6, &in->sin6_addr, text.data(), text.size());
        }
        return Endpoint::tcp(text.data(), ntohs(in->sin6_port));
    }
    if (family() == AF_UNIX && length > offsetof(sockaddr_un, sun_path)) {
        const auto* un = reinterpret_cast<const sockaddr_un*>(&storage);
        const std::size_t room = length - offsetof(sockaddr_un, sun_path);
        return Endpoint::unix_socket(std::string(un->sun_path, strnlen(un->sun_path, room)));
    }
    return {};
}

std::optional<Ipv6> parse_ipv6(const std::string& host) {
    Ipv6 address{};
    return ::inet_pton(AF_INET6, host.c_str(), address.data()) == 1 ? std::optional(address)
                                                                    : std::nullopt;
}

base::Result<SocketAddress> unix_address(const std::string& path) {
    SocketAddress address;
    auto* un = reinterpret_cast<sockaddr_un*>(&address.storage);
    if (path.empty()) {
        return system_error(EINVAL, "a Unix socket needs a path");
    }
    if (path.size() >= sizeof(un->sun_path)) {
        return base::Error{"ENAMETOOLONG", path + " is too long for a Unix socket: it has " +
                                               std::to_string(path.size()) +
                                               " bytes, and 107 are allowed"};
    }
    un->sun_family = AF_UNIX;
    std::memcpy(un->sun_path, path.c_str(), path.size() + 1);
    address.length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size() + 1);
    return address;
}

std::vector<SocketAddress> numeric_addresses(const Endpoint& tcp) {
    // Each new byte stream needs this three times, and getaddrinfo() is slow.
    if (sockaddr_in ip{}; ::inet_pton(AF_INET, tcp.host.c_str(), &ip.sin_addr) == 1) {
        ip.sin_family = AF_INET;
        ip.sin_port = htons(tcp.port);
        SocketAddress address;
        std::memcpy(&address.storage, &ip, sizeof(ip));
        address.length = sizeof(ip);
        return {address};
    }
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
    addrinfo* list = nullptr;
    std::vector<SocketAddress> found;
    if (getaddrinfo(tcp.host.c_str(), std::to_string(tcp.port).c_str(), &hints, &list) != 0) {
        return found;
    }
    for (const addrinfo* at = list; at != nullptr; at = at->ai_next) {
        SocketAddress& address = found.emplace_back();
        std::memcpy(&address.storage, at->ai_addr, at->ai_addrlen);
        address.length = at->ai_addrlen;
    }
    freeaddrinfo(list);
    return found;
}

}  // namespace jetway::io
