#include "runtime/daemon/dns/mesh_directory.h"

#include <algorithm>

#include "base/address.h"
#include "router/control/service_requests.h"
#include "router/table/queueing.h"

namespace jetway::daemon {

void MeshDirectory::configure(const config::MachineConfig& machine) {
    discovers_ = !machine.seeds.empty() || !machine.etcd.empty() || !machine.containers.empty() ||
                 (machine.links.empty() && !machine.listen.empty());
}

bool MeshDirectory::is_complete() const {
    router::Router& router = carriers_.router();
    const auto& links = router.options().links;
    const auto has_announced = [&](const router::ConfiguredLink& link) {
        const router::MachineEntry* peer = router.table().machine(link.peer);
        return peer != nullptr && peer->reachable();
    };
    return carriers_.loop().now() >= started_ + learning ||
           (!discovers_ && std::all_of(links.begin(), links.end(), has_announced));
}

std::vector<std::string> MeshDirectory::claimants_of(std::string_view domain) const {
    return lan_.allows(domain) ? carriers_.router().table().claimants_of(domain)
                               : std::vector<std::string>();
}

std::optional<std::vector<names::Instance>> MeshDirectory::find(std::string_view name) const {
    const router::RouteTable& table = carriers_.router().table();
    const router::ServiceEntry* service = table.service(name);
    std::vector<names::Instance> instances;
    const bool is_queued =
        router::queueing_of(service, carriers_.router().availability().pool_policy(name)) !=
        router::Queueing::none;
    if (is_queued &&
        (service == nullptr || !service->has_sound)) {  // the connection waits at this router
        instances.push_back({.machine = table.self().name, .healthy = true, .port = 80});
    }
    if (service == nullptr) {
        return is_queued ? std::optional(instances) : std::nullopt;
    }
    for (const router::Offer& offer : service->offers) {
        if (offer.takes != router::Takes::streams || !offer.reach) {
            continue;
        }
        const router::MachineEntry& machine = table.machine_at(offer.machine);
        const envelope::InstanceAddress& address = offer.reach->address;
        const bool others_reach_it = !is_queued && !base::is_loopback_host(address.host) &&
                                     !base::is_wildcard_host(address.host);
        instances.push_back(
            {.machine = machine.name,
             .healthy = offer.up() && machine.takes_streams() && !service->avoids(machine) &&
                        (!offer.is_withdrawn || !config_.endpoints),
             .weight = offer.weight,
             .port = address.port,
             .ipv4 =
                 others_reach_it ? base::parse_ipv4(address.host) : std::optional<std::uint32_t>(),
             .ipv6 = others_reach_it ? io::parse_ipv6(address.host) : std::nullopt,
             .is_standby = offer.health == envelope::Health::standby && machine.reachable()});
    }
    return instances;
}

bool MeshDirectory::is_confined(std::string_view name) const {
    const router::RouteTable& table = carriers_.router().table();
    const router::ServiceEntry* service = table.service(name);
    return service != nullptr && service->has_confined &&
           std::ranges::all_of(service->offers, [&table](const router::Offer& offer) {
               return table.machine_at(offer.machine).is_confined;
           });
}

bool MeshDirectory::has_heard_of(const envelope::Address& instance) const {
    const router::Availability& mesh = carriers_.router().availability();
    return mesh.has_heard_of(instance.service) &&
           (mesh.is_reachable(instance.machine) ||
            mesh.has_heard_of(envelope::make_address("router", instance.machine)));
}

const names::ServiceIndex& MeshDirectory::index() {
    const router::RouteTable& table = carriers_.router().table();
    const auto pools = router::unlisted_pools(table, carriers_.router().availability().machines());
    const std::pair version(table.computed(), table.service_count() + pools.size());
    if (std::exchange(index_version_, version) != version) {
        index_ = {};
        table.for_each_service([this](const router::ServiceEntry& one) { index_.add(one.name); });
        for (const std::string& name : pools) {
            index_.add(name);
        }
    }
    return index_;
}

std::optional<names::Ipv6> MeshDirectory::ipv6_door(const std::string& destination) {
    return doors_ ? doors_->ipv6_address_of(destination) : std::nullopt;
}

std::optional<std::uint32_t> MeshDirectory::door(const std::string& destination) {
    return doors_ ? doors_->address_of(destination) : std::nullopt;
}

}  // namespace jetway::daemon
