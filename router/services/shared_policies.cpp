#include "router/services/shared_policies.h"

namespace jetway::services {

bool SharedPolicies::may_set(const envelope::AccessRules& access, std::string_view service,
                             std::string_view machine) const {
    // All routers must keep the same records, so a machine's own file can't name more authors.
    const envelope::AccessRule* shared = access.find_both(service).front();
    const bool has_owners = shared != nullptr && shared->offer;
    return machine == issuer ||
           (access.may_offer(service, machine) && (!are_restricted || has_owners));
}

std::string SharedPolicies::why_not_set(const envelope::AccessRules& access,
                                        std::string_view service, std::string_view machine) const {
    if (!are_restricted) {
        return access.why_not_offer(service, machine).value_or("") +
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
