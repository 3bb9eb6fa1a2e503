#include "protocols/http/proxy.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "envelope/digest.h"
#include "protocols/http/http_head.h"
#include "protocols/http/query.h"

namespace jetway::http {

namespace {

// An IP address as ones and zeros; empty for a name.
std::string address_bits(const std::string& host) {
    const bool is_ipv6 = host.find(':') != std::string::npos;
    std::array<std::uint8_t, 16> bytes{};
    std::string bits;
    if (::inet_pton(is_ipv6 ? AF_INET6 : AF_INET, host.c_str(), bytes.data()) == 1) {
        for (unsigned bit = 0; bit < (is_ipv6 ? 128U : 32U); ++bit) {
            bits += (bytes[bit / 8] & (0x80U >> (bit % 8))) != 0 ? '1' : '0';
        }
    }
    return bits;
}

// `range` is an address, perhaps with `/length`.
bool is_in_range(std::string_view range, const std::string& bits) {
    const std::size_t slash = range.find('/');
    const std::string first = address_bits(std::string(range.substr(0, slash)));
    std::size_t length = first.size();
    if (slash != std::string_view::npos) {
        std::from_chars(range.data() + slash + 1, range.data() + range.size(), length);
    }
    return first.size() == bits.size() && bits.starts_with(first.substr(0, length));
}

bool is_in_domain(std::string_view domain, std::string_view host) {
    domain.remove_prefix(std::min(domain.find_first_not_of("*."), domain.size()));
    domain.remove_suffix(domain.ends_with('.') ? 1 : 0);
    host.remove_suffix(host.ends_with('.') ? 1 : 0);
    if (domain.empty() || domain.size() > host.size()) {
        return false;
    }
    const std::size_t at = host.size() - domain.size();
    return (at == 0 || host[at - 1] == '.') && equal_ignoring_case(host.substr(at), domain);
}

bool matches_host(std::string_view pattern, const std::string& host, std::uint16_t port) {
    const bool has_port = std::count(pattern.begin(), pattern.end(), ':') == 1 ||
                          pattern.find("]:") != std::string_view::npos;
    if (has_port && !pattern.ends_with(":" + std::to_string(port))) {
        return false;
    }
    if (has_port || pattern.starts_with('[')) {
        pattern = host_of(pattern);
    }
    const std::string bits = address_bits(host);
    return pattern == "*" ||
           (bits.empty() ? is_in_domain(pattern, host) : is_in_range(pattern, bits));
}

}  // namespace

base::Result<Proxy> parse_proxy(std::string_view url) {
    const base::Error wrong{
        "proxy", "expected a proxy as `http://host:port` or `http://user:password@host:port`"};
    constexpr std::string_view scheme = "http://";
    if (equal_ignoring_case(url.substr(0, scheme.size()), scheme)) {
        url.remove_prefix(scheme.size());
    } else if (url.find("://") != std::string_view::npos) {
        return wrong;
    }
    Proxy proxy;
    if (const std::size_t at = url.rfind('@'); at != std::string_view::npos) {
        const std::optional<std::string> decoded = percent_decoded(url.substr(0, at));
        if (!decoded) {
            return base::Error{"proxy", "write `%` as `%25` in a proxy's user name and password"};
        }
        proxy.credentials = decoded->find(':') == std::string::npos ? *decoded + ":" : *decoded;
        url.remove_prefix(at + 1);
    }
    url.remove_suffix(url.ends_with('/') ? 1 : 0);
    const bool has_port = url.find(':') != std::string_view::npos && !url.ends_with(']');
    const auto address = base::parse_address(std::string(url) + (has_port ? "" : ":80"));
    if (!address || url.find('/') != std::string_view::npos) {
        return wrong;
    }
    proxy.address = *address;
    return proxy;
}

bool bypasses_proxy(std::string_view patterns, const std::string& host, std::uint16_t port) {
    while (!patterns.empty()) {
        const std::string_view pattern = patterns.substr(0, patterns.find_first_of(", "));
        if (matches_host(pattern, host, port)) {
            return true;
        }
        patterns.remove_prefix(std::min(pattern.size() + 1, patterns.size()));
    }
    return base::is_loopback_host(host);
}

bool is_address_range(std::string_view text) {
    const std::size_t slash = text.find('/');
    const std::size_t bits = address_bits(std::string(text.substr(0, slash))).size();
    if (bits == 0 || slash == std::string_view::npos) {
        return bits > 0;
    }
    std::size_t length = SIZE_MAX;
    const char* end = text.data() + text.size();
    return std::from_chars(text.data() + slash + 1, end, length).ptr == end && length <= bits;
}

bool range_contains(std::string_view range, const std::string& host) {
    const std::string bits = address_bits(host);
    return !bits.empty() && is_in_range(range, bits);
}

bool is_bypass_pattern(std::string_view pattern) {
    if (pattern == "*" || is_address_range(pattern)) {
        return true;
    }
    const std::string host(
        pattern.substr(std::min(pattern.find_first_not_of("*."), pattern.size())));
    return host.find('/') == std::string::npos &&
           (base::parse_address(host) || base::parse_address(host + ":1"));
}

std::string connect_request(const Proxy& proxy, const std::string& target) {
    std::string request = "CONNECT " + target + " HTTP/1.1\r\nHost: " + target + "\r\n";
    if (!proxy.credentials.empty()) {
        request += "Proxy-Authorization: Basic " +
                   envelope::base64(base::as_bytes(proxy.credentials)) + "\r\n";
    }
    return request + "User-Agent: jetway\r\n\r\n";
}

}  // namespace jetway::http
