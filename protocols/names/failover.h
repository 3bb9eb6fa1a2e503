// When a question goes on to the next upstream DNS server.
//
// Servers are always asked in their configured order, because the first may know names that the
// others don't. Each has a head start before the next one is asked too. A server that was silent
// lately gets a short one, so that it doesn't delay every question.
#pragma once

#include "base/time.h"
#include "protocols/names/message.h"

namespace jetway::names {

// True if the code is about the server, and not about the name (RFC 1034, 5.3.3).
inline bool is_server_failure(Code code) {
    return code == Code::failed || code == Code::refused || code == Code::not_implemented ||
           code == Code::malformed;
}

class UpstreamHealth {
public:
    static constexpr base::Duration full_head_start = std::chrono::seconds(1);
    static constexpr base::Duration short_head_start = std::chrono::milliseconds(100);
    static constexpr base::Duration penalty_time = std::chrono::seconds(30);

    base::Duration head_start(base::Instant now) const {
        return now < penalty_end_ ? short_head_start : full_head_start;
    }
    void on_reply() { penalty_end_ = {}; }
    // Its head start has passed. Missing a short one doesn't count: the server may be far away.
    void on_silence(base::Instant now) {
        if (now >= penalty_end_ + short_head_start) {
            penalty_end_ = now + penalty_time;
        }
    }

private:
    base::Instant penalty_end_{};
};

}  // namespace jetway::names
