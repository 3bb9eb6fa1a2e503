// Promotions: decides which of a service's primaries gets its connections (docs/protocol.md,
// "Primaries"). It remembers the latest promotion, so an old primary stays out while the new one is away.
#pragma once

#include <map>
#include <set>
#include <string>

#include "router/services/decisions.h"

namespace jetway::router {

struct ServiceEntry;

class Promotions {
public:
    using Stored = services::Decisions::Promotions;

    // Sets `standing` and `health` of the service's offers.
    void judge(ServiceEntry& service, std::uint32_t own_machine);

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

private:
    services::Decisions::Promotion remember(const ServiceEntry& service, std::uint32_t own_machine);

    Stored latest_;
    std::set<std::string, std::less<>> awaited_;
    std::map<std::string, std::set<std::uint64_t>, std::less<>> outdated_;
    bool has_changed_ = false;
};

}  // namespace jetway::router
