// ServiceView: a service of the mesh with its instances, as the catalogs list them.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "envelope/announce.h"

namespace jetway::router {
class Router;
class RouteTable;
}  // namespace jetway::router

namespace jetway::mounts {
struct MountService;
}

namespace jetway::svc {

// "machine-c.2"
inline std::string instance_name(const std::string& machine, std::uint64_t number) {
    return machine + "." + std::to_string(number);
}

struct InstanceView {
    std::string machine;
    std::uint64_t number = 0;  // unique on its machine
    envelope::Health health = envelope::Health::up;
    std::string address;  // empty if it has attached
    bool ninep = false;   // it is a 9P server
    std::string version;
    std::uint32_t weight = 1;
    std::uint32_t cost = 0;  // of the route
    std::uint32_t hops = 0;
    bool has_listed_weight = false;  // this machine's file gives the service a weight other than 1
    // Of a server of this machine, as `register` takes them.
    std::string capabilities;
    std::string check;

    std::string id() const { return instance_name(machine, number); }
};

struct ServiceView {
    std::string name;
    std::vector<InstanceView> instances;  // on machines that can be reached

    // True if at least one instance is a 9P server. Then /svc shows that server's files.
    bool is_ninep() const {
        return std::any_of(instances.begin(), instances.end(),
                           [](const InstanceView& instance) { return instance.ninep; });
    }
    // Null if there is no such instance.
    const InstanceView* find(std::string_view id) const {
        const auto found =
            std::find_if(instances.begin(), instances.end(),
                         [id](const InstanceView& instance) { return instance.id() == id; });
        return found != instances.end() ? &*found : nullptr;
    }
};

// A line for each instance: `machine-c.2 up`.
std::string health_text(const ServiceView& service);
// A line for each instance: `machine-c.2 up HOPS COST WEIGHT VERSION ADDRESS`, with `-` for an
// empty field.
std::string instances_text(const ServiceView& service);

// All services that have an instance, by name. A service called `route` is left out, because
// /svc/route is the router's.
std::vector<ServiceView> services_of(const router::Router& router);

// The 9P services, for Mounts.
std::vector<mounts::MountService> mount_services_of(const router::RouteTable& table);

}  // namespace jetway::svc
