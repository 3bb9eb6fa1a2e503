// Demand: says when this router's own traffic to a machine is worth a direct link.
//
// Traffic forms a run until it pauses for `pause_max`. A run is steady after `steady_time`, and
// heavy after `heavy_bytes`.
#pragma once

#include <map>
#include <string>

#include "base/time.h"

namespace jetway::router {

class Demand {
public:
    static constexpr base::Duration steady_time = std::chrono::milliseconds(800);
    static constexpr base::Duration pause_max = std::chrono::seconds(5);
    static constexpr std::size_t heavy_bytes = std::size_t{256} << 10U;

    // Returns true if the traffic is steady or heavy.
    bool note(const std::string& machine, std::size_t bytes, base::Instant now) {
        if (now >= prune_at_) {
            prune_at_ = now + pause_max;
            std::erase_if(runs_, [now](const auto& one) { return one.second.has_ended(now); });
        }
        const auto [found, is_new] = runs_.try_emplace(machine);
        Run& run = found->second;
        if (is_new || run.has_ended(now)) {
            run = {.began = now};
        }
        run.last = now;
        run.bytes += bytes;
        return now - run.began >= steady_time || run.bytes >= heavy_bytes;
    }

private:
    struct Run {
        base::Instant began{};
        base::Instant last{};
        std::size_t bytes = 0;

        bool has_ended(base::Instant now) const { return now - last > pause_max; }
    };

    std::map<std::string, Run> runs_;
    base::Instant prune_at_{};
};

}  // namespace jetway::router
