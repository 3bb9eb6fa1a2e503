#include "protocols/http/socks.h"

#include <arpa/inet.h>

#include <array>

namespace jetway::http {

namespace {

constexpr char socks4 = 4;
constexpr char socks5 = 5;
constexpr char socks_no_authentication = 0;
constexpr char socks_connect = 1;
constexpr char socks_ipv4 = 1;
constexpr char socks_name = 3;
constexpr char socks_ipv6 = 4;

std::string socks_host(char type, const std::string& address) {
    if (type == socks_name) {
        return address.substr(1);
    }
    std::array<char, INET6_ADDRSTRLEN> text{};
    ::inet_ntop(type == socks_ipv4 ? AF_INET : AF_INET6, address.data(), text.data(), text.size());
    return text.data();
}

}  // namespace

bool is_socks_version(char first_byte) {
    return first_byte == socks4 || first_byte == socks5;
}

base::Result<void> SocksHandshake::feed(char byte, std::string& to_client) {
    message_ += byte;
    if (message_.front() != socks5) {
        return base::Error{"bad-request", "expected version 5 of SOCKS: use socks5h://"};
    }
    return is_greeted_ ? read_request() : read_greeting(to_client);
}

// version, count, methods
base::Result<void> SocksHandshake::read_greeting(std::string& to_client) {
    if (message_.size() < 2 || message_.size() < 2U + at(1)) {
        return {};
    }
    if (message_.find(socks_no_authentication, 2) == std::string::npos) {
        return base::Error{"bad-request", "the proxy has no authentication: give it no password"};
    }
    to_client += {socks5, socks_no_authentication};
    is_greeted_ = true;
    message_.clear();
    return {};
}

// version, command, 0, type of the address, address, port
base::Result<void> SocksHandshake::read_request() {
    constexpr std::size_t address_at = 4;
    if (message_.size() <= address_at) {
        return {};
    }
    const char type = message_[3];
    if (message_[1] != socks_connect) {
        return base::Error{"unsupported", "the proxy has only the SOCKS command CONNECT"};
    }
    if (type != socks_ipv4 && type != socks_name && type != socks_ipv6) {
        return base::Error{"address-type", "unknown SOCKS address type " + std::to_string(at(3))};
    }
    const std::size_t size = type == socks_name ? 1U + at(address_at) : type == socks_ipv4 ? 4 : 16;
    const std::size_t port_at = address_at + size;
    if (message_.size() == port_at + 2) {
        target_ = {.host = socks_host(type, message_.substr(address_at, size)),
                   .port = static_cast<std::uint16_t>(at(port_at) << 8U | at(port_at + 1))};
    }
    return {};
}

std::string SocksHandshake::reply(std::uint8_t code) const {
    constexpr char socks4_rejected = 91;
    constexpr char no_acceptable_method = '\xff';
    if (is_greeted_) {
        return {socks5, static_cast<char>(code), 0, socks_ipv4, 0, 0, 0, 0, 0, 0};
    }
    return message_.starts_with(socks4) ? std::string{0, socks4_rejected, 0, 0, 0, 0, 0, 0}
                                        : std::string{socks5, no_acceptable_method};
}

}  // namespace jetway::http
