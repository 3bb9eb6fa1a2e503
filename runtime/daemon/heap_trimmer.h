// HeapTrimmer: gives memory back to the system after much of it was freed, for example when a
// neighbour with many services has gone. The C library would keep it.
//
// Trimming a large heap stops the loop for some milliseconds. So it happens only when more than
// `worthwhile` bytes are unused, and less and less often while it doesn't help.
#pragma once

#include <cstddef>

#include "base/time.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

// Resident memory of this process, in bytes; 0 if it can't be read.
std::size_t resident_bytes();

class HeapTrimmer {
public:
    static constexpr std::size_t worthwhile = std::size_t{16} << 20U;

    explicit HeapTrimmer(io::Loop& loop, base::Duration interval = std::chrono::seconds(10));

private:
    void look();

    io::Loop& loop_;
    base::Duration interval_;
    base::Duration wait_;   // until it looks again
    std::size_t at_start_;  // resident bytes
    io::Timer timer_;
};

}  // namespace jetway::daemon
