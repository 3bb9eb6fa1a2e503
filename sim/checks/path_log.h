// PathLog: which way the envelopes between each two machines took, and whether that way worked. A fault
// can have touched a call only if one of the call's paths was broken or has changed meanwhile.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "sim/world/world.h"

namespace jetway::sim {

class PathLog {
public:
    // In a larger mesh, every path counts as disturbed.
    static constexpr std::size_t machines_max = 64;

    struct Summary {
        bool is_disturbed = false;
        std::size_t hops = 0;  // of the longest path
    };

    // `world` must outlive this object.
    explicit PathLog(const World& world);

    // Call it when a fault has begun, and often while routes may change.
    void sample();
    // Adds what has happened between two machines in that time, in both directions.
    void add_to(Summary& summary, HostId one, HostId other, base::Instant from,
                base::Instant until) const;

private:
    struct Path {
        base::Instant earliest{};  // it has begun between these two samples
        base::Instant latest{};
        std::uint64_t relays = 0;
        bool works = false;
    };
    struct Step {
        std::optional<HostId> next;
        bool works = false;
    };

    std::vector<Step> steps_from(HostId host) const;
    bool works(HostId host, const router::Neighbour& link) const;

    const World& world_;
    std::size_t machines_;
    std::vector<std::vector<Path>> paths_;  // from × machines + to
    base::Instant sampled_at_{};
};

}  // namespace jetway::sim
