#include "runtime/daemon/heap_trimmer.h"

#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "base/backoff.h"
#include "terminal/run_pool.h"

namespace jetway::daemon {

std::size_t resident_bytes() {
    std::ifstream statm("/proc/self/statm");
    std::size_t size = 0;
    std::size_t resident = 0;
    return statm >> size >> resident ? resident * static_cast<std::size_t>(sysconf(_SC_PAGESIZE))
                                     : 0;
}

HeapTrimmer::HeapTrimmer(io::Loop& loop, base::Duration interval)
    : loop_(loop),
      interval_(interval),
      wait_(interval),
      at_start_(resident_bytes()),
      timer_(loop, [this] { look(); }) {
    timer_.set(loop.now() + interval);
}

void HeapTrimmer::look() {
    loop_.release_buffers();
    terminal::release_runs();
    const std::size_t resident = resident_bytes();
    bool useless = false;
    if (resident <= at_start_ + 2 * worthwhile) {
        // A small heap is trimmed quickly. Otherwise, links that come and go touch all its gaps.
        if (resident > at_start_ + worthwhile / 4) {
            malloc_trim(0);
        }
    } else {
        const struct mallinfo2 heap = mallinfo2();
        if (resident > heap.uordblks + heap.hblkhd + at_start_ + worthwhile) {
            malloc_trim(0);
            useless = resident_bytes() + worthwhile > resident;
        }
    }
    wait_ = useless ? base::next_backoff(wait_, interval_, 64 * interval_) : interval_;
    timer_.set(loop_.now() + wait_);
}

}  // namespace jetway::daemon
