// Returning: the destinations that are missing because a router has stopped a moment ago. Most
// routers start again at once, for example after an upgrade. So envelopes wait for these destinations
// instead of being refused.
//
// They are the machine that stops, the machines that it cuts off, and their services.
// In a mesh that chooses its own links, envelopes also wait a moment for any machine that is lost:
// links change there without a fault, and routes can be missing until the next announcements.
// A name here is `service`, `?capability` or `@machine`.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "router/table/route_table.h"

namespace jetway::router {

class Returning {
public:
    static constexpr base::Duration patience = std::chrono::seconds(5);
    static constexpr base::Duration relink_timeout = std::chrono::seconds(2);
    static constexpr std::size_t most = 10'000;  // names

    // Another router has said that it stops.
    void on_stop_heard(base::Instant now) { watches_until_ = now + patience; }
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

    // Until when to wait for a destination. If that isn't after now, it isn't expected.
    base::Instant until(const envelope::Address& destination) const;
    base::Instant until(std::string_view name) const;
    std::vector<std::string> names(base::Instant now) const;

private:
    void note(const envelope::Catalog& catalog, base::Instant now,
              base::Duration timeout = patience);

    std::map<std::string, base::Instant, std::less<>> names_;
    base::Instant watches_until_ = base::Instant::min();
    bool links_change_ = false;
    std::uint64_t seen_version_ = 0;
    base::Instant next_sweep_ = base::Instant::min();
};

}  // namespace jetway::router
