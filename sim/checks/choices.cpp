#include "sim/checks/choices.h"

#include "envelope/address.h"
#include "envelope/envelope.h"
#include "sim/world/service.h"

namespace jetway::sim {

void Choices::on_received(const World& world, HostId host, const envelope::Frame& frame) {
    const std::uint64_t number = number_of(frame);
    envelope::EnvelopeView view;
    if (number == 0 || envelope::read_envelope(frame.body, view) != nullptr ||
        !envelope::valid_name(view.destination) || envelope::reserved_name(view.destination)) {
        return;
    }
    Known known{.host = host,
                .life = world.host(host).life,
                .event = world.events(),
                .service = std::string(view.destination),
                .machines = {}};
    for (const auto& machine : world.host(host).router->gossip().machines()) {
        if (machine.catalog == nullptr ||
            (machine.selected == nullptr && machine.machine != world.host(host).name)) {
            continue;
        }
        for (const envelope::CatalogService& entry : machine.catalog->services) {
            if (entry.service.name == view.destination && entry.address.empty() &&
                entry.health == envelope::Health::up) {
                known.machines.emplace(machine.machine);
            }
        }
    }
    if (world.host(host).router->is_stopping()) {  // it goes on using its own instances
        known.machines.emplace(world.host(host).name);
    }
    known_.insert_or_assign(number, std::move(known));
}

std::string Choices::on_sent(const World& world, HostId host, const envelope::Frame& frame) {
    const auto found = known_.find(number_of(frame));
    if (found == known_.end() || found->second.host != host ||
        found->second.life != world.host(host).life) {
        return {};
    }
    const Known known = std::move(found->second);
    const std::uint64_t number = found->first;
    known_.erase(found);
    const std::string_view to =
        frame.pin.empty() ? std::string_view(world.host(host).name) : frame.pin;
    // These can't be checked. An envelope that has waited was bound later, when the router knew
    // other instances. If it may be a duplicate, a dead link gave it back, and it was bound again.
    if (known.event != world.events() || known.machines.empty() ||
        (frame.flags & envelope::flag::possible_duplicate) != 0) {
        return {};
    }
    ++checked_;
    if (known.machines.contains(to)) {
        return {};
    }
    return "envelope " + std::to_string(number) + " to " + known.service + " was bound to " +
           std::string(to) + ", where " + world.host(host).name + " knew of no instance that is up";
}

}  // namespace jetway::sim
