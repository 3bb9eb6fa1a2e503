#include "router/table/promotions.h"

#include <algorithm>

#include "router/table/route_table.h"

namespace jetway::router {

namespace {

constexpr std::size_t promoted_services_max = 4'096;

}  // namespace

services::Decisions::Promotion Promotions::remember(const ServiceEntry& service,
                                                    const HopsOf& hops_of) {
    const auto found = latest_.find(service.name);
    const auto before = found != latest_.end() ? found->second : services::Decisions::Promotion{};
    services::Decisions::Promotion latest = before;
    if (std::ranges::any_of(service.offers, [&latest](const Offer& offer) {
            return offer.health == envelope::Health::standby && offer.reach != nullptr &&
                   offer.reach->id == latest.server && offer.reach->primary.term == 0;
        })) {
        latest.after = latest.server = 0;
    }
    for (const Offer& offer : service.offers) {
        if (offer.testified_after > latest.after && hops_of(offer.machine) != 0) {
            latest.after = offer.testified_after;
            latest.term = std::max(latest.term, latest.after);
            latest.server = 0;
        }
        if (offer.reach == nullptr) {
            continue;
        }
        latest.term = std::max(latest.term, offer.reach->primary.term);
        if (const std::uint64_t after = offer.reach->primary.after;
            after > latest.after || (after != 0 && after == latest.after && latest.server == 0)) {
            latest.after = after;
            latest.server = offer.reach->id;
        }
        if (hops_of(offer.machine) != 0) {
            latest.has_other_machine = true;
            awaited_.erase(service.name);
        }
    }
    if (latest != before) {
        has_changed_ = true;
        latest_[service.name] = latest;
        if (latest_.size() > promoted_services_max) {
            latest_.erase(std::ranges::min_element(
                latest_, {}, [](const auto& one) { return one.second.term; }));
        }
    }
    return latest;
}

void Promotions::testify(const ServiceEntry& service, const services::Decisions::Promotion& latest,
                         const HopsOf& hops_of) {
    bool is_needed = false;
    bool is_told = false;
    std::uint64_t announced = 0;
    for (const Offer& offer : service.offers) {
        const int hops = hops_of(offer.machine);
        const envelope::PrimaryTerm claim =
            offer.reach != nullptr ? offer.reach->primary : envelope::PrimaryTerm{};
        is_needed |= hops == 1 && claim.term != 0 && claim.term <= latest.after;
        is_told |= hops >= 0 && claim.after >= latest.after;
        announced = hops == 0 ? std::max(announced, offer.testified_after) : announced;
    }
    if (const std::uint64_t due = is_needed && !is_told ? latest.after : 0; due != announced) {
        changed_testimonies_[service.name] = due;
    }
}

// Several machines can list one server, so the offers count by its id.
void Promotions::judge(ServiceEntry& service, const HopsOf& hops_of) {
    std::map<std::uint64_t, std::uint64_t> terms;
    for (Offer& offer : service.offers) {
        if (std::exchange(offer.standing, Standing::good) != Standing::good) {
            offer.health = envelope::Health::up;
        }
        if (offer.reach != nullptr && offer.reach->primary.term != 0) {
            terms[offer.reach->id] = std::max(terms[offer.reach->id], offer.reach->primary.term);
        }
    }
    outdated_.erase(service.name);
    if (terms.empty() && !latest_.contains(service.name)) {
        return;
    }
    const services::Decisions::Promotion latest = remember(service, hops_of);
    testify(service, latest, hops_of);
    std::set<std::uint64_t> rivals;
    for (Offer& offer : service.offers) {
        if (offer.reach == nullptr || !offer.up()) {
            continue;
        }
        const auto term = terms.find(offer.reach->id);
        if (term != terms.end() && term->first != latest.server && term->second <= latest.after) {
            offer.standing = Standing::outdated;
            offer.health = envelope::Health::unhealthy;
            outdated_[service.name].insert(offer.reach->id);
        } else {
            rivals.insert(offer.reach->id);
        }
    }
    if (rivals.size() < 2 ||
        std::ranges::none_of(rivals, [&terms](std::uint64_t id) { return terms.contains(id); })) {
        return;
    }
    for (Offer& offer : service.offers) {
        if (offer.reach != nullptr && offer.up()) {
            offer.standing = Standing::disputed;
            offer.health = envelope::Health::unhealthy;
        }
    }
}

std::uint64_t Promotions::latest_term(std::string_view service) const {
    const auto found = latest_.find(service);
    return found != latest_.end() ? found->second.term : 0;
}

void Promotions::restore(const Stored& stored) {
    latest_ = stored;
    for (const auto& [service, latest] : stored) {
        if (latest.has_other_machine) {
            awaited_.insert(service);
        }
    }
}

}  // namespace jetway::router
