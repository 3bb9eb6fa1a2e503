// AccessRules: which machines may call a service, and which may offer it (docs/security.md).
// A service with a rule is *protected*: its traffic travels only through tunnels.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/cause.h"
#include "base/shared_list.h"
#include "envelope/claims.h"

namespace jetway::envelope {

struct AccessRule {
    std::string service;  // a name or a pattern
    // Patterns of machines, or `role:NAME`. Without a list, every machine may.
    std::optional<std::vector<std::string>> call{};
    std::optional<std::vector<std::string>> offer{};
    bool is_shared = false;  // it is from `mesh.yml`, and not from the machine's own file

    // As the deployment file has it: `db: {call: [machine-a]}`.
    std::string text() const;

    friend bool operator==(const AccessRule&, const AccessRule&) = default;
};

// Tells the rules which machine has which role. Without a function, no machine has one.
struct RoleLookup {
    std::function<bool(std::string_view machine, std::string_view role)> has{};
    std::uint64_t version = 0;  // changes when earlier verdicts may have become wrong
    std::function<const Limits*(std::string_view machine)> limits_of{};

    // For checks of files, which can't know the certificates: any machine may have any role.
    static RoleLookup any();

    friend bool operator==(const RoleLookup& a, const RoleLookup& b) {
        return a.version == b.version;
    }
};

struct AccessRules {
    base::SharedList<AccessRule> rules{};  // in the order of their files
    bool protects_all = false;             // security.end_to_end
    // Set while the rules of `mesh.yml` aren't known, and one rule refuses all calls in their place.
    std::string why_locked{};
    RoleLookup roles{};
    bool is_confined = false;  // this machine is, so all its traffic is protected
    // The machines and roles that may ask other routers for their state. Without a list, all may.
    std::optional<std::vector<std::string>> state_readers{};

    bool empty() const { return rules.empty() && !protects_all && !is_confined && !state_readers; }
    // The rule of the shared file and that of the machine's own file. Both must allow, and each may
    // be null. In a file, the rule with exactly this name counts, or else the first pattern that
    // matches. Routers' own addresses and capabilities have none.
    std::array<const AccessRule*, 2> find_both(std::string_view service) const;
    // One of the two, and if possible one with an `offer` list.
    const AccessRule* find(std::string_view service) const;
    bool protects(std::string_view service) const {
        return protects_all || is_confined || find(service) != nullptr;
    }
    // Null unless the machine is confined. Its limits apply on top of the rules.
    const Limits* limits_of(std::string_view machine) const {
        return roles.limits_of ? roles.limits_of(machine) : nullptr;
    }
    bool may_read_state(std::string_view machine) const;
    bool may_call(std::string_view service, std::string_view machine) const;
    bool may_offer(std::string_view service, std::string_view machine) const;
    bool may_offer_without_roles(std::string_view service, std::string_view machine) const;
    bool names_roles() const;
    AccessRules with_roles(RoleLookup lookup) const {
        return {rules, protects_all, why_locked, std::move(lookup), is_confined, state_readers};
    }
    // The reason for a refusal, which quotes the rule, or nothing.
    std::optional<base::Reason> why_not_call(std::string_view service,
                                             std::string_view machine) const;
    // A confined member may answer beyond its limits, so only the rules apply.
    std::optional<base::Reason> why_not_answer(std::string_view service,
                                               std::string_view machine) const;
    std::optional<base::Reason> why_not_offer(std::string_view service,
                                              std::string_view machine) const;

    friend bool operator==(const AccessRules&, const AccessRules&) = default;
};

// Why traffic of a protected service isn't taken from outside a tunnel at `machine`.
std::string needs_tunnel(std::string_view service, std::string_view machine);

// Why a confined member may not `verb` the service.
base::Reason beyond_limits(std::string_view machine, const Limits& limits, std::string_view verb,
                           std::string_view service);

// As YAML: `[a, b]`.
std::string flow_list(const std::vector<std::string>& patterns);

}  // namespace jetway::envelope
