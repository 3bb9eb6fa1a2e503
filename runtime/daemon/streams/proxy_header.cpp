#include "runtime/daemon/streams/proxy_header.h"

#include <arpa/inet.h>

#include <array>
#include <charconv>

namespace jetway::daemon {

namespace {

constexpr std::string_view proxy_signature{"\r\n\r\n\0\r\nQUIT\n", 12};
constexpr std::uint8_t command_local = 0x20;
constexpr std::uint8_t command_proxy = 0x21;
constexpr std::uint8_t tcp_over_ipv4 = 0x11;
constexpr std::uint8_t tcp_over_ipv6 = 0x21;
constexpr std::uint8_t type_ssl = 0x20;
constexpr std::uint8_t subtype_version = 0x21;
constexpr std::uint8_t subtype_common_name = 0x22;
constexpr std::uint8_t type_machine = 0xe0;  // the first one for applications
constexpr std::uint8_t client_ssl_with_certificate = 0x07;
// A caller on this machine needs no tunnel, but readers refuse its name without a version.
constexpr std::string_view local_tls_version = "TLSv1.3";

struct IpAndPort {
    base::Bytes ip{127, 0, 0, 1};
    std::uint16_t port = 0;
};

IpAndPort parse_ip_and_port(std::string_view text) {
    IpAndPort parsed;
    const std::size_t colon = text.rfind(':');
    std::string host(text.substr(0, std::min(colon, text.find('%'))));
    std::erase_if(host, [](char c) { return c == '[' || c == ']'; });
    std::array<std::uint8_t, sizeof(in6_addr)> ip{};
    const bool is_ipv4 = inet_pton(AF_INET, host.c_str(), ip.data()) == 1;
    if (colon != std::string_view::npos &&
        (is_ipv4 || inet_pton(AF_INET6, host.c_str(), ip.data()) == 1)) {
        parsed.ip.assign(ip.begin(), is_ipv4 ? ip.begin() + sizeof(in_addr) : ip.end());
        std::from_chars(text.data() + colon + 1, text.data() + text.size(), parsed.port);
    }
    return parsed;
}

void append_u16(base::Bytes& to, std::size_t value) {
    to.push_back(static_cast<std::uint8_t>(value >> 8U));
    to.push_back(static_cast<std::uint8_t>(value));
}

void append_tlv(base::Bytes& to, std::uint8_t type, base::ByteView value) {
    to.push_back(type);
    append_u16(to, value.size());
    base::append(to, value);
}

base::Bytes framed_header(std::uint8_t command, std::uint8_t family, base::ByteView body) {
    base::Bytes header(proxy_signature.begin(), proxy_signature.end());
    header.push_back(command);
    append_tlv(header, family, body);
    return header;
}

}  // namespace

base::Bytes proxy_header(const ProxiedCaller& caller) {
    const IpAndPort source = parse_ip_and_port(caller.source);
    IpAndPort destination = parse_ip_and_port(caller.destination);
    if (destination.ip.size() < source.ip.size()) {
        destination.ip.insert(destination.ip.begin(), {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff});
    } else if (destination.ip.size() > source.ip.size()) {
        destination.ip.assign(source.ip.size(), 0);
    }
    base::Bytes body = source.ip;
    base::append(body, destination.ip);
    append_u16(body, source.port);
    append_u16(body, destination.port);
    append_tlv(body, type_machine, base::as_bytes(caller.machine));
    if (caller.is_authenticated) {
        base::Bytes ssl{client_ssl_with_certificate, 0, 0, 0, 0};  // and it was verified
        append_tlv(
            ssl, subtype_version,
            base::as_bytes(caller.tls_version.empty() ? local_tls_version : caller.tls_version));
        append_tlv(ssl, subtype_common_name, base::as_bytes(caller.machine));
        append_tlv(body, type_ssl, ssl);
    }
    return framed_header(command_proxy,
                         source.ip.size() == sizeof(in_addr) ? tcp_over_ipv4 : tcp_over_ipv6, body);
}

base::Bytes local_proxy_header() {
    return framed_header(command_local, 0, {});
}

}  // namespace jetway::daemon
