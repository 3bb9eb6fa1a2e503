#include "router/services/shared_policies.h"

#include "envelope/pattern.h"

namespace jetway::services {

bool SharedPolicies::may_set(const envelope::AccessRules& access, std::string_view service,
                             std::string_view machine) const {
    // All routers must keep the same records, so a machine's own file can't name more authors.
    const auto [shared, own] = access.find_both(service);
    const bool has_owners = shared != nullptr && shared->offer;
    if (machine == issuer) {
        // `apply` must be able to clear a command that overrides a policy of mesh.yml.
        return own == nullptr || !own->offer || envelope::matches_any(*own->offer, machine) ||
               by_service.contains(service);
    }
    // A record outlasts its author, whose roles nobody knows any more then.
    return access.limits_of(machine) == nullptr &&
           access.may_offer_without_roles(service, machine) && (!are_restricted || has_owners);
}

std::string SharedPolicies::why_not_set(const envelope::AccessRules& access,
                                        std::string_view service, std::string_view machine) const {
    if (const envelope::Limits* limits = access.limits_of(machine)) {
        return envelope::beyond_limits(machine, *limits, "set the policy of", service).text;
    }
    if (access.may_offer(service, machine) && !access.may_offer_without_roles(service, machine)) {
        return "a role doesn't allow " + std::string(machine) + " to set the policy of `" +
               std::string(service) + "`: write it into mesh.yml, or run the command at the issuer";
    }
    if (!are_restricted || machine == issuer) {
        return access.why_not_offer(service, machine).value_or("").text +
               ", so set its policy at a machine that may";
    }
    std::string owners;
    if (const envelope::AccessRule* rule = access.find_both(service).front();
        rule != nullptr && rule->offer) {
        for (const std::string& pattern : *rule->offer) {
            owners += " or " + pattern;
        }
    }
    return std::string(machine) + " may not set the policy of `" + std::string(service) +
           "` (policy_authors: owners, in mesh.yml): run the command at " + issuer + owners;
}

}  // namespace jetway::services
