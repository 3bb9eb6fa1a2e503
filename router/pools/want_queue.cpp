#include "router/pools/want_queue.h"

#include <algorithm>

namespace jetway::router {

namespace {

constexpr base::Duration want_lifetime = std::chrono::minutes(1);
constexpr base::Duration suspect_want_lifetime = std::chrono::seconds(3);
constexpr std::uint64_t wanted_jobs_max = 1U << 20U;
// A caller has a backlog when its oldest job has waited so long.
constexpr base::Duration backlog_age = std::chrono::seconds(20);
// A window has at least so many callers for each slot.
constexpr std::size_t window_callers_min = 2;
// A caller is in the windows of at least so many machines.
constexpr std::size_t caller_windows_min = 4;

bool is_in_window(std::size_t caller, std::size_t callers, const WantQueue::Place& place) {
    const std::size_t first = place.rank * callers / place.machines;
    const std::size_t end = (place.rank + caller_windows_min) * callers / place.machines;
    return (caller + callers - first) % callers <
           std::max(window_callers_min * place.slots, end - first);
}

}  // namespace

void WantQueue::set(const std::string& machine, std::uint64_t jobs, bool is_urgent,
                    base::Instant now, std::optional<base::Duration> waited) {
    if (jobs == 0) {
        return erase(machine);
    }
    const auto [found, is_new] = wants_.try_emplace(machine, Want{.turn = ++turns_});
    Want& want = found->second;
    want.jobs = std::min(jobs, wanted_jobs_max);
    want.heard_at = now;
    want.waits_since = waited ? now - std::min(*waited, backlog_age) : base::never;
    want.is_urgent = is_urgent || want.is_urgent;
    review_at_ = is_new || !want.has_route ? now : review_at_;
}

void WantQueue::expire(const RouteTable& table, base::Instant now) {
    if (now < review_at_) {
        return;
    }
    review_at_ = base::never;
    for (auto one = wants_.begin(); one != wants_.end();) {
        Want& want = one->second;
        const MachineEntry* machine = table.machine(one->first);
        const bool has_route = machine != nullptr && machine->reachable();
        const base::Instant expires = want.heard_at + want_lifetime;
        if (expires <= now || (want.has_route && !has_route)) {
            one = wants_.erase(one);
            continue;
        }
        // Each grant to a dead caller blocks a slot for seconds. A living one repeats its want.
        const bool is_suspect = has_route && !machine->self && !machine->is_sound();
        const base::Instant doubted_at =
            is_suspect ? want.heard_at + suspect_want_lifetime : base::never;
        want.has_route = has_route && now < doubted_at;
        want.ignores_window = has_route && machine->self;
        review_at_ = std::min({review_at_, expires, want.has_route ? doubted_at : base::never});
        ++one;
    }
}

std::vector<std::string> WantQueue::take_turns(std::size_t slots, const Place& place,
                                               const Filter& can_use_slot, base::Instant now) {
    std::vector<decltype(wants_)::iterator> callers;
    for (auto one = wants_.begin(); one != wants_.end(); ++one) {
        if (one->second.has_route && can_use_slot(one->first)) {
            callers.push_back(one);
        }
    }
    const bool is_by_age = std::ranges::all_of(callers, [now](const auto& one) {
        return one->second.waits_since <= now && now - one->second.waits_since < backlog_age;
    });
    const auto order_of = [&](std::size_t index) {
        const Want& want = callers[index]->second;
        return want.is_urgent || want.ignores_window || is_in_window(index, callers.size(), place)
                   ? std::pair(is_by_age ? want.waits_since : now, want.turn)
                   : std::pair(base::never, UINT64_MAX);
    };
    std::vector<std::string> machines;
    while (machines.size() < slots && !callers.empty()) {
        std::size_t next = 0;
        for (std::size_t i = 1; i < callers.size(); ++i) {
            next = order_of(i) < order_of(next) ? i : next;
        }
        auto& [machine, want] = *callers[next];
        machines.push_back(machine);
        want.turn = ++turns_;
        want.is_urgent = false;
        if (--want.jobs == 0) {
            wants_.erase(callers[next]);
            callers.erase(callers.begin() + static_cast<std::ptrdiff_t>(next));
        }
    }
    return machines;
}

std::size_t WantQueue::jobs() const {
    std::size_t jobs = 0;
    for (const auto& [machine, want] : wants_) {
        jobs += want.jobs;
    }
    return jobs;
}

}  // namespace jetway::router
