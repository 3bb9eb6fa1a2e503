// What the simulator finds in a build that lacks one rule.
#pragma once

#include <doctest/doctest.h>

#include <cstdint>
#include <string>

#include "sim/run.h"
#include "sim/workloads/broken_delivery.h"

namespace jetway::sim::testing {

// The first violation that contains `words`, in runs with the seeds up to `seeds`. Empty if there is
// none. The search begins at `likely_seed`: if a test becomes slow, give it the seed that it prints.
inline std::string first_violation(std::uint64_t seeds, const std::string& words,
                                   RunOptions options = {}, std::uint64_t likely_seed = 1) {
    options.draws_topics = false;
    for (std::uint64_t tried = 0; tried < seeds; ++tried) {
        const std::uint64_t seed = (likely_seed - 1 + tried) % seeds + 1;
        const Outcome outcome = run(seed, options);
        if (outcome.violation.find(words) != std::string::npos) {
            MESSAGE("found with seed " << seed);
            return "seed " + std::to_string(seed) + ": " + outcome.violation;
        }
    }
    return {};
}

inline bool finds_in_delivery(const std::string& words,
                              decltype(&run_broken_delivery) run = run_broken_delivery) {
    for (std::uint64_t seed = 1; seed <= 1'000; ++seed) {
        if (run(seed, false).violation.find(words) != std::string::npos) {
            MESSAGE("found with seed " << seed);
            return true;
        }
    }
    return false;
}

}  // namespace jetway::sim::testing
