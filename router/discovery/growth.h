// Growth: whether machines are joining so fast that the ring isn't worth dialling yet.
//
// When a whole mesh starts, each router's chosen neighbours change again and again, and every
// link that comes and goes costs handshakes and new routes everywhere.
#pragma once

#include <chrono>
#include <deque>

#include "base/time.h"

namespace jetway::discovery {

class Growth {
public:
    static constexpr std::size_t machines_min = 16;  // within `window`
    static constexpr base::Duration window = std::chrono::seconds(2);
    static constexpr base::Duration wait_max = std::chrono::seconds(20);

    void on_joined(base::Instant now) {
        if (!has_many(now)) {
            began_at_ = now;
        }
        joined_at_.push_back(now);
        if (joined_at_.size() > machines_min) {
            joined_at_.pop_front();
        }
    }
    bool is_fast(base::Instant now) const { return has_many(now) && now - began_at_ < wait_max; }

private:
    bool has_many(base::Instant now) const {
        return joined_at_.size() == machines_min && now - joined_at_.front() < window;
    }

    std::deque<base::Instant> joined_at_;  // of the latest machines
    base::Instant began_at_{};
};

}  // namespace jetway::discovery
