#include "router/links/member_rights.h"

#include <algorithm>

namespace jetway::router {

namespace {

Refused why_member_may_not_call(const envelope::AccessRules& access, const RouteTable& table,
                                const std::string& machine, std::string_view service) {
    if (service == "router") {
        return access.may_read_state(machine)
                   ? std::nullopt
                   : Refused(machine + " may not read the state of routers (state_readers)");
    }
    if (service.starts_with('?') && !access.rules.empty()) {
        return "with the certificate of " + machine + ", call services by name";
    }
    Refused why = access.why_not_call(service, machine);
    if (const ServiceEntry* entry = table.service(service)) {
        for (const services::Rule& rule : entry->policy->rules.all()) {
            if (!why && rule.chooses == services::Rule::Chooses::service) {
                why = access.why_not_call(rule.what, machine);
            }
        }
    }
    return why;
}

}  // namespace

std::shared_ptr<const MemberRights> rights_of_member(const PeerCertificate& certificate,
                                                     const Revocations& revocations,
                                                     const Options& options,
                                                     const RouteTable& table) {
    if (certificate.names.empty() || certificate.claims.limits ||
        revocations.find(certificate) != nullptr) {
        return nullptr;
    }
    const std::string& machine = certificate.names.front();
    const auto access = [&options, roles = revocations.roles_of(certificate)] {
        return options.access.with_roles({.has = [&roles](std::string_view, std::string_view role) {
            return std::ranges::count(roles, role) > 0;
        }});
    };
    return std::make_shared<MemberRights>(
        MemberRights{.why_not_call =
                         [access, machine, &table](std::string_view service) {
                             return why_member_may_not_call(access(), table, machine, service);
                         },
                     .why_not_offer =
                         [access, machine](std::string_view service) {
                             return access().why_not_offer(service, machine);
                         }});
}

}  // namespace jetway::router
