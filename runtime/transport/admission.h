// Admission: limits the number of unfinished handshakes, over all listeners of a program and for
// each address that they come from. It counts the connections that are refused.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/time.h"

namespace jetway::transport {

struct HandshakeLimits {
    std::size_t at_once = 1'024;                       // limits.handshakes
    std::size_t per_address = 64;                      // limits.handshakes_per_address
    base::Duration timeout = std::chrono::seconds(5);  // limits.handshake_timeout
    bool is_timeout_fixed = false;                     // else it grows with the round trip

    friend bool operator==(const HandshakeLimits&, const HandshakeLimits&) = default;
};

class Admission {
public:
    struct Counters {
        std::uint64_t accepted = 0;  // connections that finished their handshakes
        // The others, by reason: `handshakes`, `handshakes-per-address`, `timeout`, or the error
        // code of a layer.
        std::map<std::string, std::uint64_t, std::less<>> refused;
    };

    explicit Admission(HandshakeLimits limits = {}) : limits_(limits) {}

    const HandshakeLimits& limits() const { return limits_; }
    void set_limits(HandshakeLimits limits) { limits_ = limits; }

    // Call it before a handshake, with the host that the connection comes from. It is empty for a
    // Unix socket: then only the limit for all connections applies. Returns the limit that is
    // reached, if any. If there is none, call release() after the handshake.
    std::optional<std::string_view> admit(const std::string& address);
    void release(const std::string& address);

    void count_accepted() { ++counters_.accepted; }
    void count_refused(std::string_view why);

    std::size_t unfinished() const { return unfinished_; }
    const Counters& counters() const { return counters_; }

private:
    HandshakeLimits limits_;
    Counters counters_;
    std::size_t unfinished_ = 0;
    std::unordered_map<std::string, std::size_t> by_address_;
};

}  // namespace jetway::transport
