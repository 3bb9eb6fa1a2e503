// Throttle: counts the attempts to join with an unknown token, for each address. Beyond the limit,
// the issuer tells such clients to back off. It never refuses a known token for that reason, because
// a whole site can share one address.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "base/time.h"

namespace jetway::enrollment {

class Throttle {
public:
    static constexpr std::size_t failures_max = 10;  // within `window`
    static constexpr base::Duration window = std::chrono::minutes(1);
    static constexpr std::size_t addresses_max = 4'096;

    bool allows(const std::string& address, base::Instant now) const {
        const auto found = failures_.find(address);
        return found == failures_.end() || now >= found->second.since + window ||
               found->second.count < failures_max;
    }

    void note_failure(const std::string& address, base::Instant now) {
        if (failures_.size() >= addresses_max && !failures_.contains(address)) {
            failures_.erase(std::ranges::min_element(
                failures_, {}, [](const auto& one) { return one.second.since; }));
        }
        Failures& failures = failures_[address];
        if (failures.count == 0 || now >= failures.since + window) {
            failures = {.since = now, .count = 0};
        }
        ++failures.count;
    }

private:
    struct Failures {
        base::Instant since{};
        std::size_t count = 0;
    };
    std::map<std::string, Failures> failures_;
};

}  // namespace jetway::enrollment
