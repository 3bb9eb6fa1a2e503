// Returning: the destinations that are missing because a router has stopped a moment ago. Most
// routers start again at once, for example after an upgrade. So envelopes wait for these destinations
// instead of being refused.
//
// They are the machine that stops, the machines that it cuts off, and their services.
// In a mesh that chooses its own links, envelopes also wait a moment for any machine that is lost:
// links change there without a fault, and routes can be missing until the next announcements.
// A name here is `service`, `?capability`, `@machine`, `client-N`, or `service@machine` for a
// listener of events.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "router/table/reachability.h"
#include "router/table/route_table.h"

namespace jetway::router {

class Returning {
public:
    // A router has 5 s to come back. Its neighbours need up to 2 s more to find it and link to it.
    static constexpr base::Duration patience = std::chrono::seconds(7);

    static constexpr base::Duration relink_timeout = std::chrono::seconds(2);
    static constexpr std::size_t most = 10'000;  // names
    static constexpr std::size_t listeners_max = 50'000;

    Reachability& machines() { return machines_; }
    const Reachability& machines() const { return machines_; }

    // Another router has said that it stops. `round_trip` is the longest that matters for it.
    void on_stop_heard(base::Instant now, base::Duration round_trip = {});
    // The same for a machine that has lost its route without a stop.
    void on_route_lost(base::Duration round_trip);
    // True for a while after that.
    bool watches(base::Instant now) const { return now < watches_until_; }
    // This router chooses its own links.
    void on_links_chosen() { links_change_ = true; }
    // True if the table must be updated in this turn, so that no loss goes unnoticed.
    bool needs_update(const gossip::Gossip& gossip, base::Instant now) const {
        return watches(now) || (links_change_ && gossip.selected_version() != seen_version_);
    }
    // Call it before every update of the table.
    void note_changes(const RouteTable& table, const gossip::Gossip& gossip, base::Instant now);

    // Expects every service and every other machine that is known now.
    void note_all(const RouteTable& table, const gossip::Gossip& gossip, base::Instant now);
    void note(const std::string& name, base::Instant now, base::Duration timeout = patience);
    // Waits anew for all that are still expected, because a router has ended only now.
    void renew_all(base::Instant now, base::Duration timeout = patience);

    std::vector<std::string> names(base::Instant now) const;
    // The machines where a listener of the service is expected.
    std::vector<std::string_view> machines_of(std::string_view service, base::Instant now) const;

    // The clients of this machine that had the service before the restart, by their numbers.
    void note_instance(const std::string& service, std::uint64_t client, base::Instant now) {
        instances_[service][client] = now + patience;
    }
    void forget_instance(std::string_view service, std::uint64_t client);
    // Also says until when each is expected.
    std::vector<std::pair<std::uint64_t, base::Instant>> instances_of(std::string_view service,
                                                                      base::Instant now) const;

private:
    friend class Availability;

    // Until when to wait for a destination. If that isn't after now, it isn't expected.
    // `pin` is the machine that a copy of `service@*` is for.
    base::Instant until(const envelope::Address& destination, std::string_view pin = {}) const;
    base::Instant until(std::string_view name) const;
    // The same for a machine, but only if the reason is a restart, and not a change of links.
    base::Instant after_restart(std::string_view machine) const {
        return std::min(machines_.expected_until(machine), restart_ends_);
    }
    void note_services(const envelope::Catalog& catalog, base::Instant now, base::Duration timeout);
    void note(const envelope::Catalog& catalog, base::Instant now,
              base::Duration timeout = patience);

    using Names = std::map<std::string, base::Instant, std::less<>>;
    Reachability machines_;  // it has the names `@machine`
    Names names_;
    Names listeners_;
    std::map<std::string, std::map<std::uint64_t, base::Instant>, std::less<>> instances_;
    base::Instant watches_until_ = base::Instant::min();
    base::Instant restart_ends_ = base::Instant::min();
    base::Duration slow_link_delay_{};  // is added to `patience`
    base::Duration slow_route_delay_{};  // is added to the wait for a new route
    bool links_change_ = false;
    std::uint64_t seen_version_ = 0;
    base::Instant next_sweep_ = base::Instant::min();
};

}  // namespace jetway::router
