// Nearness: finds the instances that are on this machine's network, although the route to them
// leaves it. Two machines in an office may have links only to a hub that is far away.
//
// A direct link measures such a machine. The policy `nearest` then uses that round trip.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "gossip/gossip.h"
#include "router/direct/addresses.h"
#include "router/links/neighbour.h"
#include "router/table/route_table.h"

namespace jetway::router {

class Nearness {
public:
    static constexpr std::size_t candidates_max = 8;

    void on_measured(const std::string& machine, base::Duration round_trip);
    void forget(const std::string& machine) { round_trips_.erase(machine); }
    void forget_all() { round_trips_.clear(); }

    // Gives the table the distances, and returns the machines that are still to be measured.
    std::vector<std::string> review(RouteTable& table, const gossip::Gossip& gossip,
                                    const NeighbourTable& neighbours,
                                    const OwnAddresses& own) const;

private:
    std::map<std::string, base::Duration, std::less<>> round_trips_;
};

}  // namespace jetway::router
