#include "router/table/queueing.h"

#include "router/services/slots.h"

namespace jetway::router {

bool is_pooled(const Offer& offer) {
    static const services::Wanted marked{.capability =
                                             services::capability_number(services::slots_marker)};
    return marked.can(offer.capabilities.get());
}

Queueing queueing_of(const ServiceEntry* service, const services::Policy* policy) {
    if (policy == nullptr || policy->kind != services::Policy::Kind::pool) {
        return Queueing::none;
    }
    bool may_get_servers = policy->wait > base::Duration{};
    for (const Offer& offer :
         service != nullptr ? std::span(service->offers) : std::span<const Offer>()) {
        if (!is_pooled(offer)) {
            may_get_servers = may_get_servers && !offer.up() && offer.reach == nullptr;
        } else if (offer.takes == Takes::streams) {
            return offer.reach->address.scheme == envelope::InstanceAddress::Scheme::http
                       ? Queueing::requests
                       : Queueing::connections;
        }
    }
    return may_get_servers ? Queueing::undecided : Queueing::none;
}

}  // namespace jetway::router
