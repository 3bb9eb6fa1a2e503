// Directory: the services of the mesh, as the DNS server needs to know them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "envelope/address.h"
#include "protocols/names/message.h"
#include "protocols/names/service_index.h"

namespace jetway::names {

// An instance of a service that takes byte streams.
struct Instance {
    std::string_view machine;
    bool healthy = false;
    std::uint32_t weight = 1;             // 1 to 65535
    std::uint16_t port = 0;               // 0 if it has none
    std::optional<std::uint32_t> ipv4{};  // where other machines reach it, if they can
    std::optional<Ipv6> ipv6{};
    bool is_standby = false;
};

// What the Responder asks about the mesh.
class Directory {
public:
    virtual ~Directory() = default;
    // False as long as there may be services that this router has not heard of.
    virtual bool is_complete() const = 0;
    // The services whose policy has this domain, sorted by name.
    virtual std::vector<std::string> claimants_of(std::string_view domain) const = 0;
    // Returns nothing if there is no such service. Programs that have attached are left out.
    virtual std::optional<std::vector<Instance>> find(std::string_view service) const = 0;
    // Returns the index of all services. It is valid until they change.
    virtual const ServiceIndex& index() = 0;
    // The address on this machine that leads to `service` or `service@machine`. Nothing if this
    // machine has no doors.
    virtual std::optional<std::uint32_t> door(const std::string& destination) = 0;
    virtual std::optional<Ipv6> ipv6_door(const std::string& /*destination*/) {
        return std::nullopt;
    }
    // True if the destination has ever got such an address.
    virtual bool has_had_door(const std::string& /*destination*/) const { return false; }
    // True if only confined members list the service, so one of them may have chosen its name.
    virtual bool is_confined(std::string_view /*service*/) const { return false; }
    // True if the mesh has, or recently had, both the service and the machine.
    virtual bool has_heard_of(const envelope::Address& /*instance*/) const { return false; }
};

}  // namespace jetway::names
