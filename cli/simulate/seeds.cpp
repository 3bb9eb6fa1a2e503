#include "cli/simulate/seeds.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <sstream>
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

// Leaves out the words with a digit: times, numbers, and the names of machines.
std::string pattern_of(const std::string& violation) {
    std::istringstream words(violation);
    std::string pattern;
    for (std::string word; words >> word;) {
        pattern += word.find_first_of("0123456789") == std::string::npos ? word + " " : "";
    }
    return pattern;
}

}  // namespace

void SeedsTotal::add_run(const sim::Outcome& outcome) {
    add(outcome);
    if (outcome.settled_after > slowest) {
        slowest = outcome.settled_after;
        slowest_seed = outcome.seed;
    }
    if (outcome.violation.empty()) {
        return;
    }
    if (!failed || outcome.seed < failed->seed) {
        failed = outcome;
    }
    Finding& finding = findings[pattern_of(outcome.violation)];
    finding.seeds.insert(outcome.seed);
    finding.is_unsafe |= outcome.is_unsafe;
    if (outcome.seed == *finding.seeds.begin()) {
        finding.example = outcome.violation;
    }
}

SeedsTotal run_seeds(std::uint64_t first, std::uint64_t count, unsigned jobs, bool keeps_going,
                     const sim::RunOptions& options,
                     const std::function<void(std::uint64_t)>& progress) {
    SeedsTotal total;
    std::mutex total_mutex;
    in_parallel(count, jobs, [&](std::uint64_t number) {
        const sim::Outcome outcome = sim::run(first + number, options);
        const std::lock_guard lock(total_mutex);
        total.add_run(outcome);
        progress(total.runs);
        return keeps_going || outcome.violation.empty();
    });
    return total;
}

}  // namespace jetway::cli
