#include "faces/svc/services.h"

#include <map>
#include <nlohmann/json.hpp>

#include "faces/mounts/mount.h"
#include "faces/svc/listings.h"
#include "router/router.h"

namespace jetway::svc {

std::string health_text(const ServiceView& service) {
    std::string text;
    for (const InstanceView& instance : service.instances) {
        text += instance.id() + ' ' + std::string(envelope::health_name(instance.health)) + '\n';
    }
    return text;
}

std::string instances_text(const ServiceView& service) {
    std::string text;
    for (const InstanceView& instance : service.instances) {
        text += instance.id() + ' ' + std::string(envelope::health_name(instance.health)) + ' ' +
                std::to_string(instance.hops) + ' ' + std::to_string(instance.cost) + ' ' +
                std::to_string(instance.weight) + ' ' + one_word(instance.version) + ' ' +
                (instance.address.empty() ? "-" : instance.address) + '\n';
    }
    return text;
}

std::vector<ServiceView> services_of(const router::Router& router) {
    std::map<std::string_view, ServiceView> services;
    for (const auto& view : router.gossip().machines()) {
        const bool ours = view.machine == router.options().machine;
        if (view.catalog == nullptr || (!ours && view.selected == nullptr && !view.awaited)) {
            continue;
        }
        for (const envelope::CatalogService& entry : view.catalog->services) {
            if (entry.health == envelope::Health::detached || entry.service.name == "route") {
                continue;
            }
            ServiceView& service = services[entry.service.name];
            service.name = entry.service.name;
            InstanceView instance;
            instance.machine = std::string(view.machine);
            instance.number = entry.instance;
            instance.health = router.forwarding().table().why_set_aside(view.machine, entry).empty()
                                  ? entry.health
                                  : envelope::Health::unhealthy;
            instance.address = entry.address;
            const auto address = envelope::parse_instance_address(entry.address);
            instance.ninep = address && address->speaks_ninep();
            instance.version = entry.service.version;
            instance.weight = entry.service.weight;
            const auto* listed = router.services().configured(service.name);
            instance.has_listed_weight = listed != nullptr && listed->weight != 1;
            if (const auto* own =
                    ours ? router.services().registrations().find(service.name, entry.address)
                         : nullptr) {
                for (const std::string& one : own->service.capabilities) {
                    instance.capabilities += (instance.capabilities.empty() ? "" : ",") + one;
                }
                instance.check = own->check.asks_role() ? own->check.text() : own->requested_check;
            }
            if (view.selected != nullptr) {
                instance.cost = view.selected->cost;
                instance.hops = view.selected->hops;
            }
            service.instances.push_back(std::move(instance));
        }
    }
    std::vector<ServiceView> all;
    for (auto& [name, service] : services) {
        all.push_back(std::move(service));
    }
    return all;
}

std::vector<mounts::MountService> mount_services_of(const router::RouteTable& table) {
    std::vector<mounts::MountService> all;
    table.for_each_service([&](const router::ServiceEntry& entry) {
        if (!entry.ninep) {
            return;
        }
        // The chooser belongs to a part of the entry, which it keeps alive.
        mounts::MountService service{.name = entry.name,
                                     .chooser = {entry.connecting, &entry.connecting->chooser},
                                     .instances = {}};
        for (const router::Offer& offer : entry.offers) {
            const router::MachineEntry& at = table.machine_at(offer.machine);
            if (offer.takes == router::Takes::ninep && (at.reachable() || at.awaited)) {
                service.instances.push_back({.name = instance_name(at.name, offer.instance),
                                             .machine = at.name,
                                             .address = offer.reach->address,
                                             .here = at.self,
                                             .announced = offer.up() && !offer.is_withdrawn &&
                                                          !(at.reachable() && entry.avoids(at)),
                                             .weight = offer.weight,
                                             .cost = at.distance});
            }
        }
        all.push_back(std::move(service));
    });
    return all;
}

}  // namespace jetway::svc
