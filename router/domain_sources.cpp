#include "router/domain_sources.h"

#include <algorithm>

namespace jetway::router {

namespace {

// A machine that announces this domain for the service, or null.
const MachineEntry* announcer_of(Router& router, const ServiceDomain& claim) {
    if (const ServiceEntry* service = router.table().service(claim.service)) {
        for (const Offer& offer : service->offers) {
            if (offer.policy != nullptr && offer.policy->domain == claim.domain) {
                return &router.table().machine_at(offer.machine);
            }
        }
    }
    return nullptr;
}

}  // namespace

std::vector<ServiceDomain> service_domains(Router& router) {
    const services::SharedPolicies& shared = router.options().shared_policies;
    std::vector<ServiceDomain> all;
    router.table().for_each_domain(
        [&](const std::string& domain, const std::string& service, const std::string& at) {
            ServiceDomain claim{domain, service, at};
            if (router.table().has_commanded_policy(service)) {
                claim.set_at = at == shared.issuer ? "" : at;
            } else if (shared.by_service.contains(service)) {
                const MachineEntry* announcer = announcer_of(router, claim);
                claim.set_at = announcer != nullptr ? announcer->name : "";
            }
            all.push_back(std::move(claim));
        });
    return all;
}

bool is_domain_dropped(Router& router, const ServiceDomain& former) {
    const RouteTable& table = router.table();
    if (former.set_at.empty() || table.has_commanded_policy(former.service)) {
        return true;
    }
    const MachineEntry* setter = table.machine(former.set_at);
    if (setter == nullptr || !setter->reachable() ||
        (!setter->self && setter->catalog == nullptr) ||
        !router.options().access.may_offer(former.service, former.set_at) ||
        announcer_of(router, former) != nullptr) {
        return false;
    }
    // If the machine lacks the whole service, it may have a rule that excludes it and isn't here yet.
    const ServiceEntry* service = table.service(former.service);
    const auto is_at_setter = [&](const Offer& offer) {
        return &table.machine_at(offer.machine) == setter;
    };
    const envelope::PolicyRecord* command = router.services().policies().record(former.service);
    return (service != nullptr && std::ranges::any_of(service->offers, is_at_setter)) ||
           (command != nullptr && command->policy.empty());
}

}  // namespace jetway::router
