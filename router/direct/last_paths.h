// LastPaths: makes each direct link a backup link of gossip, so that its two machines keep a route
// when the mesh between them fails (docs/networks.md, "The fallback link").
//
//   closed ── a route to the other end has taken the link for a moment ──► open
//      ▲                                                                    │
//      └──────────── both ends have had other routes for a while ───────────┘
//
// A closed link announces only the routes to its two ends. An open one announces routes and
// catalogs as every link does. Records, such as revocations, cross the link in both states.
//
// Promise: a direct link is no way around `announce` rules. It has the rules of the neighbour whose
// route it replaces. The rules of a third router are unknown here. So if one has any, the link
// brings only the other machine, and only those of its services that the route has brought.
// Left to DirectLinks: the link itself, and when it ends.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "gossip/gossip.h"
#include "router/events/history.h"
#include "router/links/neighbour.h"

namespace jetway::router {

class LastPaths {
public:
    // `on_gossip` is called after each change of gossip. The references must outlive this object.
    LastPaths(gossip::Gossip& gossip, NeighbourTable& neighbours,
              std::function<void(const Cause&)> on_gossip)
        : gossip_(gossip), neighbours_(neighbours), on_gossip_(std::move(on_gossip)) {}

    // Call it only if the other router has agreed. The other methods ignore all other links.
    void add(const Neighbour& link, base::Duration heartbeat_interval, base::Instant now);
    void remove(const Neighbour& link, base::Instant now);
    // Takes the link's routes away until resume(), and keeps its rules.
    void suspend(const Neighbour& link, base::Instant now);
    void resume(const Neighbour& link, base::Instant now);
    void on_suspect_changed(const Neighbour& link, base::Instant now);
    // Returns true if the route to that machine has just moved to its direct link.
    bool on_machine_changed(const std::string& machine, base::Instant now);
    // Opens or closes the link. Returns the time of the next change, or base::never.
    base::Instant review(Neighbour& link, base::Instant now);

    // True if one end has no better route to the other one.
    bool is_needed(const std::string& machine) const;
    // True if a third router's rule, and no outage, may have taken the route away.
    bool may_be_excluded(const std::string& machine) const;

private:
    struct Path {
        LinkId link = 0;
        base::Duration heartbeat_interval{};
        bool is_suspended = false;
        gossip::Backup terms{};
        std::string next_hop{};  // of the last route that didn't take the link
        std::shared_ptr<const envelope::Catalog> catalog{};  // as that route has brought it
        base::Instant selected_since = base::never;
        base::Instant needed_at{};
    };

    gossip::AnnounceRules rules_of(const std::string& machine, const Path& path) const;

    gossip::Gossip& gossip_;
    NeighbourTable& neighbours_;
    std::function<void(const Cause&)> on_gossip_;
    std::map<std::string, Path> paths_;
    std::set<std::string> filtering_;  // other machines with rules, also while they are unreachable
};

}  // namespace jetway::router
