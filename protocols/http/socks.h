// The server's side of SOCKS5 (RFC 1928), without authentication, and only for CONNECT.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::http {

// Where a client of the proxy wants to go.
struct ProxyTarget {
    std::string host;  // a name or an IP address, without brackets
    std::uint16_t port = 0;

    friend bool operator==(const ProxyTarget&, const ProxyTarget&) = default;
};

// Also true for SOCKS4, so that its clients get a refusal that they understand.
bool is_socks_version(char first_byte);

class SocksHandshake {
public:
    // Takes one byte, and appends the answer to the greeting to `to_client`. Stop at an error, and
    // when there is a target.
    base::Result<void> feed(char byte, std::string& to_client);
    const std::optional<ProxyTarget>& target() const { return target_; }
    // The last message to the client. The code 0 means success.
    std::string reply(std::uint8_t code) const;

private:
    std::uint8_t at(std::size_t index) const { return static_cast<std::uint8_t>(message_[index]); }
    base::Result<void> read_greeting(std::string& to_client);
    base::Result<void> read_request();

    std::string message_;  // at most 262 bytes
    bool is_greeted_ = false;
    std::optional<ProxyTarget> target_;
};

}  // namespace jetway::http
