#include "router/transit/listeners.h"

#include <algorithm>

#include "envelope/address.h"

namespace jetway::router {

std::vector<std::string_view> listening_machines(const Destination& to, const RouteTable& table,
                                                 const Availability& availability,
                                                 base::Instant now) {
    std::vector<std::string_view> others =
        availability.returning().machines_of(to.address.service, now);
    std::vector<std::string_view> machines;
    if (to.service != nullptr) {
        for (const std::uint32_t index : to.service->reachable) {
            machines.push_back(table.machine_at(index).name);
        }
        for (const Offer& offer : to.service->offers) {
            const MachineEntry& machine = table.machine_at(offer.machine);
            const bool is_silent = offer.health == envelope::Health::unhealthy;
            if (offer.takes == Takes::envelopes &&
                (machine.reachable() ? is_silent : machine.awaited && (is_silent || offer.up()))) {
                others.push_back(machine.name);
            }
        }
    }
    if (!others.empty()) {
        std::vector<std::string_view> known = machines;
        std::ranges::sort(known);
        std::ranges::sort(others);
        others.erase(std::unique(others.begin(), others.end()), others.end());
        std::ranges::set_difference(others, known, std::back_inserter(machines));
    }
    return machines;
}

base::Duration stall_timeout_of(const ServiceEntry* service, base::Duration hold_timeout) {
    const base::Duration wanted =
        service != nullptr ? service->policy->outage_timeout : base::Duration{};
    return std::max(listener_stall_timeout, std::min(wanted, hold_timeout * 9 / 10));
}

bool listens(const Offer& offer) {
    return offer.takes == Takes::envelopes && offer.health != envelope::Health::detached;
}

bool delays_other_listeners(Transit& transit, const RouteTable& table, LinkId link) {
    if (transit.parse() != nullptr || !transit.view.destination.ends_with('*')) {
        return false;
    }
    const ServiceEntry* service =
        table.service(envelope::split_address(transit.view.destination).service);
    return service != nullptr && std::ranges::any_of(service->offers, [&](const Offer& offer) {
               const MachineEntry& machine = table.machine_at(offer.machine);
               return listens(offer) && machine.name != transit.pin &&
                      (machine.self || (machine.is_sound() && machine.next != link));
           });
}

}  // namespace jetway::router
