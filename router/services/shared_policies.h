// SharedPolicies: the policies of `mesh.yml`, and who may set others (docs/mesh.md).
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "envelope/access.h"
#include "router/services/policy.h"

namespace jetway::services {

struct SharedPolicies {
    std::string issuer{};         // the machine that has applied the file; empty without a file
    bool are_restricted = false;  // `policy_authors: owners`
    std::map<std::string, Policy, std::less<>> by_service{};

    bool may_set(const envelope::AccessRules& access, std::string_view service,
                 std::string_view machine) const;
    // The reason for a refusal, which says where to run the command.
    std::string why_not_set(const envelope::AccessRules& access, std::string_view service,
                            std::string_view machine) const;

    friend bool operator==(const SharedPolicies&, const SharedPolicies&) = default;
};

}  // namespace jetway::services
