// Paths: says which connection leads to a machine. Envelopes, byte streams, flow control and
// `explain` all ask here, so they agree. The first row that applies decides:
//
//   a frame of another router                      the next link of the route
//   there is a direct link                         the direct link
//   a stream's route exceeds the hop limit         the link to that machine, if it is a neighbour
//   it is protected, and the link isn't private    a tunnel
//   otherwise                                      the next link of the route
//
// Promises: a protected frame never gets a link that a relay can read, and an envelope doesn't
// overtake those in a tunnel. For a switch to a direct link, it notes the demand, tells the heavy
// senders from the others, and flags a marker that may overtake envelopes.
// Left to others: gossip selects the routes. Peering, Tunnels and DirectPaths make and end the links.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "envelope/direct.h"
#include "gossip/gossip.h"
#include "router/links/neighbour.h"
#include "router/table/route_table.h"
#include "router/transit/transit.h"

namespace jetway::router {

class Tunnels;

// For DirectPaths: a notice has come from a machine, or this router has sent it so many bytes.
struct DirectNews {
    std::string machine;
    std::optional<envelope::DirectNotice> notice{};
    std::size_t bytes = 0;
};

class Paths {
public:
    // All of these must outlive this object. Without `tunnels`, open_tunnel() fails.
    Paths(NeighbourTable& neighbours, const RouteTable& table, const gossip::Gossip& gossip,
          Tunnels* tunnels = nullptr, const std::uint8_t* hop_limit = nullptr)
        : neighbours_(neighbours),
          table_(table),
          gossip_(gossip),
          tunnels_(tunnels),
          hop_limit_(hop_limit) {}

    // True if the router at the other end of that link may send frames for third machines.
    bool relays_for(LinkId link) const {
        const Neighbour* from = neighbours_.find(link);
        return from != nullptr && (from->kind == LinkKind::ordinary || from->has_had_routes);
    }

    // --- Envelopes follow the route table.

    // The link for an envelope whose route begins with `routed`. If a protected envelope gets
    // nullptr, it needs open_tunnel(). `is_held` is about its destination.
    Neighbour* for_envelope(Transit& transit, LinkId routed, bool is_held, base::Instant now) {
        // A link that closes because direct links were turned off still has earlier envelopes.
        if (Neighbour* direct =
                transit.trust == Trust::local ? direct_link_for(transit, is_held, now) : nullptr) {
            return direct;
        }
        Neighbour* next = neighbours_.find(routed);
        return transit.is_protected ? protected_way(next, transit.pin) : next;
    }
    base::Result<Neighbour*> open_tunnel(std::string_view machine, base::Instant now);

    // True if this router's next envelope to that machine must ask for_envelope().
    static bool needs_general_path(const MachineEntry& machine, base::Instant now) {
        return now >= machine.note_at;
    }
    // Otherwise this gives the same answer for a small envelope, faster.
    Neighbour* for_shortcut(const MachineEntry& machine, bool is_protected) {
        Neighbour* next = neighbours_.find(machine.own_next);
        return is_protected && machine.direct == 0 ? protected_way(next, machine.name) : next;
    }

    // The link that this router's own envelopes take instead of `routed`, or `routed` itself. It
    // notes no demand, and knows no tunnels.
    static LinkId own_link(const MachineEntry& machine, LinkId routed) {
        return machine.direct != 0 ? machine.direct : routed;
    }
    // The links into which this router sends its own envelopes: own_link(), and the tunnel or 0.
    std::array<LinkId, 2> own_links(const MachineEntry& machine) const {
        const Neighbour* tunnel = neighbours_.tunnel_to(machine.name);
        return {own_link(machine, machine.next), tunnel != nullptr ? tunnel->id : 0};
    }
    // True if any envelopes for that machine may take the link.
    bool leads_to(LinkId link, const MachineEntry& machine) const;

    // --- Byte streams follow gossip, which is never behind.

    // The link for this router's own frames. If a protected frame gets nullptr, it needs a tunnel.
    const Neighbour* for_stream(std::string_view machine, bool is_protected) const {
        const Neighbour* direct = neighbours_.direct_to(machine);
        if (direct != nullptr && direct->streams) {
            return direct;
        }
        const gossip::LearnedRoute* route = gossip_.selected(machine);
        if (route == nullptr) {
            return nullptr;
        }
        // A neighbour can open a stream over a link that the cheapest route back avoids.
        const bool is_too_far = hop_limit_ != nullptr && route->hops >= *hop_limit_;
        const Neighbour* adjacent = is_too_far ? neighbours_.to(machine) : nullptr;
        const Neighbour* next = adjacent != nullptr ? adjacent : neighbours_.find(route->link);
        return next != nullptr && (!is_protected || next->is_private_to(machine)) ? next : nullptr;
    }
    bool stream_needs_tunnel(std::string_view machine, bool is_protected) const {
        return is_protected && for_stream(machine, true) == nullptr;
    }
    // The first link of the selected route, or nullptr.
    const Neighbour* next_hop(std::string_view machine) const {
        const gossip::LearnedRoute* route = gossip_.selected(machine);
        return route != nullptr ? neighbours_.find(route->link) : nullptr;
    }

    // --- The switch to a direct link: see DirectLinks.

    // Call it before an envelope is queued for `next`, if others may wait here. `are_some_held`: for its machine.
    static void check_marker(Transit& transit, const Neighbour& next, bool are_some_held);
    void take_notice(const Transit& transit);
    bool has_news() const { return !news_.empty(); }
    std::vector<DirectNews> take_news() { return std::exchange(news_, {}); }

private:
    Neighbour* direct_link_for(Transit& transit, bool is_held, base::Instant now);
    // Returns `next`, an open tunnel, or nullptr.
    Neighbour* protected_way(Neighbour* next, std::string_view machine) {
        Neighbour* tunnel = neighbours_.has_tunnels() ? neighbours_.tunnel_to(machine) : nullptr;
        return next != nullptr && next->is_private_to(machine) &&
                       (tunnel == nullptr || tunnel->kept_bytes() == 0)
                   ? next
                   : tunnel;
    }

    NeighbourTable& neighbours_;
    const RouteTable& table_;
    const gossip::Gossip& gossip_;
    Tunnels* tunnels_;
    const std::uint8_t* hop_limit_;
    std::vector<DirectNews> news_;
};

}  // namespace jetway::router
