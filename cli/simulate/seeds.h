// Runs many simulations at once, on all cores.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "sim/run.h"

namespace jetway::cli {

unsigned core_count();

// Calls work(0) to work(count - 1) in `jobs` threads, and starts them in that order. After one call
// has returned false, it starts no more.
void in_parallel(std::uint64_t count, unsigned jobs,
                 const std::function<bool(std::uint64_t)>& work);

struct SeedsTotal : sim::Totals {
    base::Duration slowest{};  // time to settle after the last fault
    std::uint64_t slowest_seed = 0;
    std::optional<sim::Outcome> failed;  // the failure with the lowest seed
    struct Finding {
        std::set<std::uint64_t> seeds;
        std::string example;  // the violation of the lowest seed
        bool is_unsafe = false;
    };
    std::map<std::string, Finding> findings;  // by the violation without its names and numbers

    void add_run(const sim::Outcome& outcome);
};

// Runs `count` seeds from `first` on, until one fails unless it `keeps_going`. Calls
// progress(runs so far) after each, one thread at a time.
SeedsTotal run_seeds(std::uint64_t first, std::uint64_t count, unsigned jobs, bool keeps_going,
                     const sim::RunOptions& options,
                     const std::function<void(std::uint64_t)>& progress);

}  // namespace jetway::cli
