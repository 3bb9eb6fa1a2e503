#include "runtime/daemon/heap_trimmer.h"

#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>

#include "base/backoff.h"
#include "terminal/run_pool.h"

namespace jetway::daemon {
namespace {

// At first, glibc returns the top of the heap whenever 128 KiB of it are free, so a fast stream
// pays for fresh pages all the time. Once it has freed a large block, it keeps up to twice that
// size (see M_MMAP_THRESHOLD in mallopt(3)). Calling mallopt would instead end its adapting to
// larger messages, and override what the environment has set.
void keep_freed_memory() {
    void* volatile block = std::malloc(HeapTrimmer::worthwhile / 2);
    std::free(block);
}

}  // namespace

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
    keep_freed_memory();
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
        } else if (heap.keepcost > worthwhile / 4) {  // free at the top
            malloc_trim(0);
        }
    }
    wait_ = useless ? base::next_backoff(wait_, interval_, 64 * interval_) : interval_;
    timer_.set(loop_.now() + wait_);
}

}  // namespace jetway::daemon
