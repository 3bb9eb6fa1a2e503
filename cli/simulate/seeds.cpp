#include "cli/simulate/seeds.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <thread>
#include <vector>

namespace jetway::cli {

unsigned core_count() {
    return std::max(1U, std::thread::hardware_concurrency());
}

void in_parallel(std::uint64_t count, unsigned jobs,
                 const std::function<bool(std::uint64_t)>& work) {
    std::atomic<std::uint64_t> next = 0;
    std::atomic<bool> stopped = false;
    const auto loop = [&] {
        while (!stopped) {
            const std::uint64_t mine = next++;
            if (mine >= count) {
                return;
            }
            if (!work(mine)) {
                stopped = true;
            }
        }
    };
    std::vector<std::thread> threads;
    for (unsigned i = 1; i < jobs; ++i) {
        threads.emplace_back(loop);
    }
    loop();
    for (std::thread& thread : threads) {
        thread.join();
    }
}

namespace {

void add(SeedsTotal& total, const sim::Outcome& outcome) {
    total.add(outcome);
    if (outcome.settled_after > total.slowest) {
        total.slowest = outcome.settled_after;
        total.slowest_seed = outcome.seed;
    }
    if (!outcome.violation.empty() && (!total.failed || outcome.seed < total.failed->seed)) {
        total.failed = outcome;
    }
}

}  // namespace

SeedsTotal run_seeds(std::uint64_t first, std::uint64_t count, unsigned jobs,
                     const sim::RunOptions& options,
                     const std::function<void(std::uint64_t)>& progress) {
    SeedsTotal total;
    std::mutex total_mutex;
    in_parallel(count, jobs, [&](std::uint64_t number) {
        const sim::Outcome outcome = sim::run(first + number, options);
        const std::lock_guard lock(total_mutex);
        add(total, outcome);
        progress(total.runs);
        return outcome.violation.empty();
    });
    return total;
}

}  // namespace jetway::cli
