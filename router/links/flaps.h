// Flaps: remembers the links that fail and recover again and again, so that routes avoid them.
//
// Each recovery adds three minutes to a link's debt, which time pays off. The penalty begins above
// six minutes, so two failures cost nothing, and ends at four. A restart of the peer is no flap.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/time.h"

namespace jetway::router {

class Flaps {
public:
    // More than a detour over three links with the highest penalty for delay and loss.
    static constexpr std::uint16_t penalty = 32;

    void on_failed(const std::string& machine, std::uint64_t incarnation, base::Instant now) {
        std::erase_if(
            links_, [now](const auto& one) { return one.second.failed_at + 2 * debt_max <= now; });
        if (links_.size() < links_max || links_.contains(machine)) {
            Link& link = links_[machine];
            link.failed_incarnation = incarnation;
            link.failed_at = now;
        }
    }
    // Call it when a link has ceased to be suspect, or is new.
    void on_sound(const std::string& machine, std::uint64_t incarnation, base::Instant now) {
        const auto found = links_.find(machine);
        if (found == links_.end() ||
            std::exchange(found->second.failed_incarnation, std::nullopt) != incarnation) {
            return;
        }
        Link& link = found->second;
        link.paid_at = std::min(std::max(link.paid_at, now) + debt_per_flap, now + debt_max);
        if (link.paid_at > now + avoided_above || link.avoided_until > now) {
            link.avoided_until = link.paid_at - avoided_down_to;
        }
    }
    base::Instant avoided_until(const std::string& machine) const {
        const auto found = links_.find(machine);
        return found != links_.end() ? found->second.avoided_until : base::Instant::min();
    }

private:
    static constexpr base::Duration debt_per_flap = std::chrono::minutes(3);
    static constexpr base::Duration avoided_above = std::chrono::minutes(6);
    static constexpr base::Duration avoided_down_to = std::chrono::minutes(4);
    static constexpr base::Duration debt_max = std::chrono::minutes(15);
    static constexpr std::size_t links_max = 1'024;

    struct Link {
        std::optional<std::uint64_t> failed_incarnation;  // until it has recovered
        base::Instant failed_at{};
        base::Instant paid_at = base::Instant::min();
        base::Instant avoided_until = base::Instant::min();
    };

    std::map<std::string, Link> links_;
};

}  // namespace jetway::router
