#include "router/direct/nearness.h"

#include <algorithm>

#include "router/direct/path_race.h"

namespace jetway::router {

namespace {

bool leaves_network(const gossip::LearnedRoute& route, const NeighbourTable& neighbours) {
    const Neighbour* first = neighbours.find(route.link);
    return route.hops > 1 &&
           (route.cost > route.hops ||
            (first != nullptr && first->quality.delay() > PathRace::short_round_trip));
}

// True if `nearest` has to choose between that machine and another one.
bool has_rival(const envelope::Catalog& catalog, const RouteTable& table) {
    return std::ranges::any_of(catalog.services, [&table](const envelope::CatalogService& entry) {
        const ServiceEntry* service = table.service(entry.service.name);
        return service != nullptr && service->policy->kind == services::Policy::Kind::nearest &&
               service->offers.front().machine != service->offers.back().machine;
    });
}

}  // namespace

void Nearness::on_measured(const std::string& machine, base::Duration round_trip) {
    round_trips_[machine] = round_trip;
}

std::vector<std::string> Nearness::review(RouteTable& table, const gossip::Gossip& gossip,
                                          const NeighbourTable& neighbours,
                                          const OwnAddresses& own) const {
    std::vector<std::string> unmeasured;
    std::size_t candidates = 0;
    for (const gossip::Gossip::MachineView& view :
         gossip.machines(gossip::RouteOrder::selected_first)) {
        const bool is_far = view.selected != nullptr && leaves_network(*view.selected, neighbours);
        const auto measured = round_trips_.find(view.machine);
        if (measured != round_trips_.end()) {
            table.set_measured_distance(
                view.machine, !is_far ? envelope::infinity
                              : measured->second <= PathRace::short_round_trip
                                  ? std::uint16_t{1}
                                  : distance_of(static_cast<std::uint64_t>(measured->second /
                                                                           LinkQuality::delay_step),
                                                1));
        }
        const auto is_near = [&own](const std::string& one) { return looks_near(one, own); };
        if (is_far && candidates < candidates_max && view.catalog != nullptr &&
            view.catalog->direct && has_rival(*view.catalog, table) &&
            (view.catalog->addresses.empty() ||  // a machine that relays nothing announces none
             std::ranges::any_of(view.catalog->addresses, is_near))) {
            ++candidates;
            if (measured == round_trips_.end()) {
                unmeasured.emplace_back(view.machine);
            }
        }
    }
    return unmeasured;
}

}  // namespace jetway::router
