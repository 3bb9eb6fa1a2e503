// Overlaps: the calls that have met overlapping faults. They may fail, so they are only counted.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

namespace jetway::sim {

struct Overlaps {
    struct Failures {
        std::uint64_t calls = 0;
        std::uint64_t runs = 0;
        std::uint64_t first_seed = UINT64_MAX;
    };

    std::uint64_t calls = 0;
    std::uint64_t failed = 0;
    // The key is the kind of call and the error's code.
    std::map<std::pair<std::string, std::string>, Failures> failures;

    double failed_percent() const {
        return 100 * static_cast<double>(failed) /
               static_cast<double>(std::max<std::uint64_t>(1, calls));
    }
    void add(const Overlaps& more) {
        calls += more.calls;
        failed += more.failed;
        for (const auto& [key, group] : more.failures) {
            Failures& sum = failures[key];
            sum = {sum.calls + group.calls, sum.runs + group.runs,
                   std::min(sum.first_seed, group.first_seed)};
        }
    }
};

}  // namespace jetway::sim
