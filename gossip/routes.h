// MachineRoutes: all routes to one machine that neighbours announce, and which one is selected.
//
// The terms are those of RFC 8966. A route is selected only if it is feasible: better than anything
// that this router ever announced for that machine. A neighbour that reaches the machine through us
// can only announce something worse. So routes never form a loop, whatever each router has heard so
// far. Section 2.4 has the argument, 3.5.1 the condition, 3.6 the selection.
//
//   distance    the best (sequence number, cost) that this router ever announced. A retraction
//               doesn't change it.
//   feasible    the neighbour announced a newer number than the distance has, or the same number
//               and a lower cost.
//   selected    the feasible route with the lowest cost. Among equals: the present one, then the
//               one with fewer hops, then the neighbour whose name sorts first.
//
// The selected route stays eligible when its cost rises. The neighbour's distance was below ours
// when we selected it, and stays so: we only announce more than it does. So this forms no loop
// either, and a slow or suspect link doesn't take the only route away from the routers behind it.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/time.h"
#include "envelope/announce.h"

namespace jetway::gossip {

// The router's number for a link to a neighbour.
using LinkId = std::uint32_t;

// A route across a suspect link costs more than this, so it is used only as a last resort.
inline constexpr std::uint16_t suspect_cost = 0xf000;
constexpr bool is_suspect(std::uint16_t cost) {
    return cost > suspect_cost;
}

// A route across a backup link costs more than this. So only a suspect route is worse.
inline constexpr std::uint16_t backup_cost = 0xe000;
constexpr bool crosses_backup(std::uint16_t cost) {
    return cost > backup_cost && !is_suspect(cost);
}

// A route through a drained router costs more than this, so even a backup link is better.
inline constexpr std::uint16_t drained_cost = 0xe800;

enum class RouteState : std::uint8_t { selected, alternative, unfeasible };

// A route by way of one neighbour. Its cost and hops include the link to that neighbour.
struct LearnedRoute {
    LinkId link = 0;
    std::uint64_t sequence = 0;
    std::uint16_t cost = envelope::infinity;
    std::uint16_t hops = 0;
    std::uint16_t announced_cost = envelope::infinity;  // without that link
    RouteState state = RouteState::unfeasible;
    base::Instant learned{};  // when the neighbour last changed it
};

// The route that this router announces for a machine, or a retraction (infinite cost).
struct Offer {
    std::uint64_t sequence = 0;
    std::uint16_t cost = envelope::infinity;
    std::uint16_t hops = 0;

    bool reachable() const { return cost != envelope::infinity; }
    friend bool operator==(const Offer&, const Offer&) = default;
};

// The feasibility distance (section 3.2.5, the source table).
struct Distance {
    std::uint64_t sequence = 0;
    std::uint16_t cost = envelope::infinity;
};

// Adds costs or hops. The sum stops at 65535, which means that the machine can't be reached.
std::uint16_t add_saturating(std::uint16_t a, std::uint16_t b);

class MachineRoutes {
public:
    // The selected route comes first. The others are in no order before sort().
    const std::vector<LearnedRoute>& all() const { return routes_; }
    const LearnedRoute* selected() const;
    const Offer& offer() const { return offer_; }
    const std::optional<Distance>& distance() const { return distance_; }

    // True if a route is worth asking for.
    bool starves() const;
    // True if there is no route, or only a last resort while a sound one is worth asking for.
    bool starves_badly() const;
    // True if the route is unfeasible, but would be better than the selected one, or none is
    // selected. A newer sequence number would make it feasible.
    bool worth_asking(const LearnedRoute& route) const;

    // The newest sequence number known for the machine, or 0.
    std::uint64_t newest() const;

    bool feasible(std::uint64_t sequence, std::uint16_t announced_cost) const;

    // Adds or replaces a neighbour's route, or removes it. Call select() afterwards.
    void hear(const LearnedRoute& route);
    bool drop(LinkId link);
    const LearnedRoute* find(LinkId link) const;

    // Selects a route. Returns true if the offer changed. `before(a, b)` says whether the name of
    // link a's neighbour sorts first.
    template <typename Before>
    bool select(Before before) {
        const LearnedRoute* present = selected();
        LearnedRoute* best = nullptr;
        for (LearnedRoute& route : routes_) {
            if (!feasible(route.sequence, route.announced_cost) &&
                !(&route == present && route.sequence == distance_->sequence)) {
                continue;
            }
            if (best == nullptr || route.cost < best->cost ||
                (route.cost == best->cost && best != present &&
                 (&route == present || route.hops < best->hops ||
                  (route.hops == best->hops && before(route.link, best->link))))) {
                best = &route;
            }
        }
        return take(best);
    }

    // Call it when the offer was announced: the distance may get better. Returns true if that
    // changed the state of a route.
    bool announced();

    // Sorts the routes after the selected one: feasible ones first, then by cost, hops and name.
    template <typename Before>
    void sort(Before before) const;

private:
    bool take(LearnedRoute* best);
    bool mark_states();
    void sort_with(bool (*before)(const void*, LinkId, LinkId), const void* context) const;

    mutable std::vector<LearnedRoute> routes_;
    std::optional<Distance> distance_;
    Offer offer_;
    mutable bool sorted_ = true;
};

template <typename Before>
void MachineRoutes::sort(Before before) const {
    sort_with([](const void* context, LinkId a,
                 LinkId b) { return (*static_cast<const Before*>(context))(a, b); },
              &before);
}

}  // namespace jetway::gossip
