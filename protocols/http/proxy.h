// HTTP proxies: their URLs, which hosts bypass them, and the CONNECT request (RFC 9110, 9.3.6).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/address.h"
#include "base/result.h"

namespace jetway::http {

struct Proxy {
    base::Address address;
    std::string credentials;  // `user:password`, decoded; may be empty

    friend bool operator==(const Proxy&, const Proxy&) = default;
};

// Reads `http://user:password@host:port`. Only the host is required. The error never repeats the
// text, which may have a password.
base::Result<Proxy> parse_proxy(std::string_view url);

// `patterns` is a list as in `no_proxy`: `*`, domains, IP addresses and ranges, and `host:port`,
// with commas or blanks between them. Loopback always bypasses a proxy.
bool bypasses_proxy(std::string_view patterns, const std::string& host, std::uint16_t port);
// True for one entry of such a list that can match a host.
bool is_bypass_pattern(std::string_view pattern);

// A range is an IPv4 or IPv6 address, perhaps with `/length`.
bool is_address_range(std::string_view text);
bool range_contains(std::string_view range, const std::string& host);

// `target` is `host:port`.
std::string connect_request(const Proxy& proxy, const std::string& target);

}  // namespace jetway::http
