// What the simulator finds in a build that lacks one rule.
#pragma once

#include <cstdint>
#include <string>

#include "sim/run.h"

namespace jetway::sim::testing {

// The first violation that contains `words`, in runs with the seeds up to `seeds` that are multiples
// of `step`. Empty if there is none.
inline std::string first_violation(std::uint64_t seeds, const std::string& words,
                                   const RunOptions& options = {}, std::uint64_t step = 1) {
    for (std::uint64_t seed = step; seed <= seeds; seed += step) {
        const Outcome outcome = run(seed, options);
        if (outcome.violation.find(words) != std::string::npos) {
            return "seed " + std::to_string(seed) + ": " + outcome.violation;
        }
    }
    return {};
}

}  // namespace jetway::sim::testing
