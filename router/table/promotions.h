// Promotions: decides which of a service's primaries gets its connections (docs/protocol.md,
// "Primaries"). It remembers the latest promotion, so an old primary stays out while the new one is away.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "router/services/decisions.h"

namespace jetway::router {

struct ServiceEntry;

class Promotions {
public:
    using Stored = services::Decisions::Promotions;

    // How many hops a machine is away, by its index: 0 for this one, and -1 without a route.
    using HopsOf = std::function<int(std::uint32_t)>;
    // By service, the `after` that this router must announce, or 0 for none.
    using Testimonies = std::map<std::string, std::uint64_t, std::less<>>;

    // Sets `standing` and `health` of the service's offers.
    void judge(ServiceEntry& service, const HopsOf& hops_of);

    std::uint64_t latest_term(std::string_view service) const;
    // True if another machine had a server of the service, and none has listed one since the start.
    bool awaits_other_machine(std::string_view service) const { return awaited_.contains(service); }
    // The ids of the primaries that are up but outdated, by service.
    const std::map<std::string, std::set<std::uint64_t>, std::less<>>& outdated() const {
        return outdated_;
    }

    const Stored& stored() const { return latest_; }
    void restore(const Stored& stored);
    bool take_changed() { return std::exchange(has_changed_, false); }
    // A neighbour with an old primary can't hear of the promotion while the new one is away.
    Testimonies take_changed_testimonies() { return std::exchange(changed_testimonies_, {}); }

private:
    services::Decisions::Promotion remember(const ServiceEntry& service, const HopsOf& hops_of);
    void testify(const ServiceEntry& service, const services::Decisions::Promotion& latest,
                 const HopsOf& hops_of);

    Stored latest_;
    std::set<std::string, std::less<>> awaited_;
    std::map<std::string, std::set<std::uint64_t>, std::less<>> outdated_;
    Testimonies changed_testimonies_;
    bool has_changed_ = false;
};

}  // namespace jetway::router
