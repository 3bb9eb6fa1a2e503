// AccessRules: which machines may call a service, and which may offer it (docs/access.md).
// A service with a rule is *protected*: its traffic travels only through tunnels.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace jetway::envelope {

struct AccessRule {
    std::string service;  // a name or a pattern
    // Patterns of machines. Without a list, every machine may.
    std::optional<std::vector<std::string>> call{};
    std::optional<std::vector<std::string>> offer{};

    // As the deployment file has it: `db: {call: [machine-a]}`.
    std::string text() const;

    friend bool operator==(const AccessRule&, const AccessRule&) = default;
};

struct AccessRules {
    std::vector<AccessRule> rules{};  // in the order of the file
    bool protects_all = false;        // security.end_to_end

    bool empty() const { return rules.empty() && !protects_all; }
    // The rule with exactly this name, or else the first pattern that matches. Routers' own
    // addresses and capabilities have none.
    const AccessRule* find(std::string_view service) const;
    bool protects(std::string_view service) const {
        return protects_all || find(service) != nullptr;
    }
    bool may_call(std::string_view service, std::string_view machine) const;
    bool may_offer(std::string_view service, std::string_view machine) const;
    // The reason for a refusal, which quotes the rule, or nothing.
    std::optional<std::string> why_not_call(std::string_view service,
                                            std::string_view machine) const;
    std::optional<std::string> why_not_offer(std::string_view service,
                                             std::string_view machine) const;

    friend bool operator==(const AccessRules&, const AccessRules&) = default;
};

// Why traffic of a protected service isn't taken from outside a tunnel at `machine`.
std::string needs_tunnel(std::string_view service, std::string_view machine);

}  // namespace jetway::envelope
