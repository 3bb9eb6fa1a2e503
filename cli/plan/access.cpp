#include "cli/plan/access.h"

#include "config/access.h"

namespace jetway::cli {

std::vector<ServiceAccess> study_access(const config::Deployment& deployment) {
    std::vector<ServiceAccess> all;
    for (const config::MachineConfig& provider : deployment.machines) {
        const envelope::AccessRules& access = provider.router.access;
        for (const router::ConfiguredService& service : provider.router.services) {
            if (!access.protects(service.name)) {
                continue;
            }
            const envelope::AccessRule* rule = access.find(service.name);
            ServiceAccess& row = all.emplace_back(
                ServiceAccess{service.name, provider.name, rule != nullptr ? rule->text() : ""});
            for (const config::MachineConfig& caller : deployment.machines) {
                (config::why_not_call(caller, service.name, provider) ? row.refused : row.callers)
                    .push_back(caller.name);
            }
        }
    }
    return all;
}

}  // namespace jetway::cli
