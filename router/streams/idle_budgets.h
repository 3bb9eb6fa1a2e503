// IdleBudgets: what was measured of the paths to machines that have no stream now. So short
// connections, one after the other, don't each start slowly.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "router/streams/budget.h"

namespace jetway::streams {

class IdleBudgets {
public:
    static constexpr std::size_t machines_max = 1'024;
    static constexpr base::Duration lifetime = std::chrono::minutes(1);

    void keep(const std::string& machine, const Budget& budget, base::Instant now) {
        if (!budget.is_measured()) {
            return;
        }
        if (kept_.size() >= machines_max) {
            kept_.erase(std::min_element(
                kept_.begin(), kept_.end(),
                [](const auto& a, const auto& b) { return a.second.expires < b.second.expires; }));
        }
        kept_.insert_or_assign(machine, Kept{budget, now + lifetime});
    }

    // Removes the machine's budget. Returns a new one if there is none, or if it is too old.
    Budget take(std::string_view machine, base::Instant now) {
        const auto found = kept_.find(machine);
        if (found == kept_.end()) {
            return {};
        }
        const Kept kept = kept_.extract(found).mapped();
        return now < kept.expires ? kept.budget : Budget();
    }

private:
    struct Kept {
        Budget budget;
        base::Instant expires;
    };

    std::map<std::string, Kept, std::less<>> kept_;
};

}  // namespace jetway::streams
