#include "terminal/run_pool.h"

#include <array>
#include <bit>

namespace jetway::terminal {

namespace {

constexpr std::size_t run_size_min = 1024;

struct RunsOfOneSize {
    std::array<std::shared_ptr<base::Bytes>, 8> runs;
    std::size_t next_replaced = 0;
};

// The sizes are powers of two.
thread_local std::array<RunsOfOneSize, std::bit_width(run_size_max / run_size_min)> run_pool;

}  // namespace

std::shared_ptr<base::Bytes> take_run(std::size_t size) {
    if (size > run_size_max) {
        return std::make_shared<base::Bytes>(size);
    }
    const auto doublings = static_cast<std::size_t>(std::bit_width((size - 1) / run_size_min));
    RunsOfOneSize& pool = run_pool[doublings];
    for (const std::shared_ptr<base::Bytes>& run : pool.runs) {
        if (run.use_count() == 1) {
            return run;
        }
    }
    return pool.runs[pool.next_replaced++ % pool.runs.size()] =
               std::make_shared<base::Bytes>(run_size_min << doublings);
}

void release_runs() {
    run_pool = {};
}

}  // namespace jetway::terminal
