// ProgressWatch: says how long a process that stops may wait for the bytes that it still has to send.
// It waits while they move. A sender that never ends doesn't keep it, because only about as many
// bytes count as could have been under way at the beginning.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace jetway::base {

class ProgressWatch {
public:
    // A connection with so many unsent bytes probably has more in the kernel. Less than this is no progress, either.
    static constexpr std::uint64_t backlog_bytes_min = std::uint64_t{16} << 10U;
    static constexpr Duration stall_timeout = std::chrono::seconds(15);

    // `sent` is a counter of bytes. `pending` bytes are known to wait, for so many connections.
    ProgressWatch(std::uint64_t sent, std::uint64_t pending, std::size_t connections, Instant now)
        : sent_(sent),
          sent_max_(sent + 4 * pending + (connections + 1) * kernel_bytes_max),
          moved_at_(now) {}

    void on_sent(std::uint64_t sent, Instant now) {
        if (sent >= sent_ + backlog_bytes_min && sent_ < sent_max_) {
            sent_ = sent;
            moved_at_ = now;
        }
    }
    // There is other evidence of progress.
    void on_progress(Instant now) { moved_at_ = now; }
    Duration stalled_for(Instant now) const { return now - moved_at_; }

private:
    static constexpr std::uint64_t kernel_bytes_max = std::uint64_t{16} << 20U;

    std::uint64_t sent_;
    std::uint64_t sent_max_;
    Instant moved_at_;
};

}  // namespace jetway::base
