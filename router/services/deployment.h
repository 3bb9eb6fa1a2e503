// Deployment: what `deployment.yml` says about the services of this machine.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "envelope/access.h"
#include "envelope/instance_address.h"
#include "router/services/check.h"
#include "router/services/policy.h"
#include "router/services/shared_policies.h"

namespace jetway::services {

// A service without addresses is listed as `detached` until somebody attaches it.
struct ConfiguredService {
    std::string name;
    std::vector<std::string> capabilities;
    std::string version;       // may be empty
    std::uint32_t weight = 1;  // 1 to 65535
    std::vector<envelope::InstanceAddress> addresses{};
    Check check{};  // for all addresses
    std::optional<Policy> policy{};
    bool logs_connections = false;
    bool sends_proxy_header = false;  // the PROXY protocol

    friend bool operator==(const ConfiguredService&, const ConfiguredService&) = default;
};

struct Deployment {
    std::vector<ConfiguredService> services;
    Check check;  // for instances that are registered without one, and for PINGs
    // The greatest number of registered instances, and of policies that were set by request.
    std::size_t most = 1024;
    // With strict_services: the only services that this machine may have. Without a value, it may
    // have any.
    std::optional<std::set<std::string, std::less<>>> allowed{};
    std::string machine{};
    envelope::AccessRules access{};
    SharedPolicies shared_policies{};

    bool may_set_policy(std::string_view service, std::string_view author) const {
        return shared_policies.may_set(access, service, author);
    }
    bool has_members = false;  // machines join this mesh with tokens
};

}  // namespace jetway::services
