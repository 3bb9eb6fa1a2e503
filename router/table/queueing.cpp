#include "router/table/queueing.h"

#include <algorithm>

#include "router/services/slots.h"

namespace jetway::router {

namespace {

bool has_http_address(const Offer& offer) {
    return offer.reach != nullptr &&
           offer.reach->address.scheme == envelope::InstanceAddress::Scheme::http;
}

}  // namespace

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
    if (service == nullptr) {
        return may_get_servers ? Queueing::undecided : Queueing::none;
    }
    for (const Offer& offer : service->offers) {
        if (!is_pooled(offer)) {
            may_get_servers = may_get_servers && !offer.up() && offer.reach == nullptr;
        } else if (offer.takes == Takes::streams) {
            const WorkerKinds kinds = WorkerKinds::of(*service);
            return kinds.http_servers >= kinds.other_servers ? Queueing::requests
                                                             : Queueing::connections;
        }
    }
    return may_get_servers ? Queueing::undecided : Queueing::none;
}

WorkerKinds WorkerKinds::of(const ServiceEntry& service) {
    WorkerKinds kinds;
    if (!service.streams) {
        return kinds;
    }
    for (const Offer& offer : service.offers) {
        if (!is_pooled(offer)) {
            kinds.has_programs =
                kinds.has_programs || (offer.takes == Takes::envelopes && offer.up());
        } else if (offer.takes == Takes::streams) {
            ++(has_http_address(offer) ? kinds.http_servers : kinds.other_servers);
        }
    }
    return kinds;
}

bool WorkerKinds::is_for_connections(const ServiceEntry& service, const Offer& worker) const {
    return other_servers > 0 && (has_programs || (http_servers > 0 && worker.here == 0)) &&
           is_pooled(worker) && std::ranges::none_of(service.offers, [&worker](const Offer& one) {
               return one.machine == worker.machine && has_http_address(one);
           });
}

Destination with_worker_kind(Destination to, const envelope::EnvelopeView& job) {
    if (!job.stream.empty() && to.service != nullptr && to.wanted.capability == 0 &&
        !envelope::find_header(job.headers, connection_header).empty() &&
        WorkerKinds::of(*to.service).is_mixed()) {
        to.wanted.capability = services::capability_number(services::slots_marker);
    }
    return to;
}

}  // namespace jetway::router
