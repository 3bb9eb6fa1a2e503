// Rounds: says how many small values a subscriber with `latest` gets beyond its credit. A distant
// program would otherwise need a round trip for each one. A round has as many values as the program
// has lately handled in a few round trips, so a near or slow one still gets one at a time.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.h"

namespace jetway::router::topics {

class Rounds {
public:
    static constexpr std::size_t small_bytes_max = 2'048;

    // The program asks again, so it has handled the last round.
    void begin(base::Duration round_trip, base::Instant now) {
        const base::Duration work = std::max(now - began_at_ - round_trip, work_min);
        const base::Duration allowed = std::min(round_trips * round_trip, duration_max);
        size_ = sent_ == 0 ? size_
                           : sent_ * static_cast<std::size_t>(allowed.count()) /
                                 static_cast<std::size_t>(work.count());
        sent_ = bytes_ = 0;
    }
    void on_sent(std::size_t bytes, base::Instant now) {
        began_at_ = sent_++ == 0 ? now : began_at_;
        bytes_ += bytes;
        is_open_ = true;
    }
    // The queue is empty. What comes later would grow old behind this round.
    void end() { is_open_ = false; }
    bool has_room(std::size_t bytes) const {
        return is_open_ && sent_ < size_ && bytes <= small_bytes_max && bytes_ < bytes_max;
    }

private:
    static constexpr int round_trips = 16;
    static constexpr base::Duration duration_max = std::chrono::seconds(1);
    static constexpr base::Duration work_min = std::chrono::microseconds(100);
    static constexpr std::size_t bytes_max = std::size_t{2} << 20U;

    std::size_t size_ = 0;
    std::size_t sent_ = 0;
    std::size_t bytes_ = 0;
    base::Instant began_at_{};
    bool is_open_ = false;
};

}  // namespace jetway::router::topics
