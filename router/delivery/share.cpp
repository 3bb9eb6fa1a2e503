#include "router/delivery/share.h"

#include <algorithm>

namespace jetway::router {

void Share::cut(std::uint64_t first, std::uint64_t end, bool spares_hairpins,
                std::vector<Range>& taken) {
    using envelope::FlowNumber;
    auto one =
        open.upper_bound(static_cast<FlowNumber>(std::min<std::uint64_t>(first, UINT32_MAX)));
    one = one == open.begin() ? one : std::prev(one);
    while (first < end && one != open.end() && one->first < end) {
        const auto [run_first, run] = *one;
        const std::uint64_t run_end = std::uint64_t{run_first} + run.count;
        const std::uint64_t from = std::max<std::uint64_t>(first, run_first);
        const std::uint64_t to = std::min(end, run_end);
        if (from >= to || (spares_hairpins && run.wants_answer)) {
            ++one;
            continue;
        }
        taken.push_back({from, to - from, run.wants_answer});
        one->second.count = static_cast<std::uint32_t>(from - run_first);
        one = from == run_first ? open.erase(one) : std::next(one);
        if (to < run_end) {
            open.emplace_hint(
                one, static_cast<FlowNumber>(to),
                Run{static_cast<std::uint32_t>(run_end - to), run.order, run.wants_answer});
        }
    }
}

Share::Range Share::unbegun() const {
    auto one = open.upper_bound(begun);
    if (one != open.begin() && std::prev(one)->first + std::prev(one)->second.count > begun + 1U) {
        --one;
    }
    if (one == open.end()) {
        return {};
    }
    const std::uint64_t first = std::max<std::uint64_t>(one->first, begun + 1U);
    return {first, std::uint64_t{open.rbegin()->first} + open.rbegin()->second.count - first};
}

std::vector<Share::Range> Share::take(std::uint64_t first, std::uint64_t end) {
    std::vector<Range> taken;
    cut(first, end, false, taken);
    return taken;
}

std::vector<Share::Range> Share::take_finished(const envelope::Progress::Flow& report) {
    begun = std::max(begun, report.begun);
    std::vector<Range> taken;
    std::uint64_t first = 1;
    for (const std::uint64_t running : report.running) {
        cut(first, std::min<std::uint64_t>(running, report.begun + 1U), true, taken);
        first = running + 1;
    }
    cut(first, report.begun + 1U, true, taken);
    return taken;
}

}  // namespace jetway::router
