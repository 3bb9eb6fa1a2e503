// What the simulator finds in a build that lacks one rule.
#pragma once

#include <cstdint>
#include <string>

#include "sim/run.h"

namespace jetway::sim::testing {

// The first violation that contains `words`, in runs with this many seeds. Empty if there is none.
inline std::string first_violation(std::uint64_t seeds, const std::string& words) {
    for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
        const Outcome outcome = run(seed, {});
        if (outcome.violation.find(words) != std::string::npos) {
            return "seed " + std::to_string(seed) + ": " + outcome.violation;
        }
    }
    return {};
}

}  // namespace jetway::sim::testing
