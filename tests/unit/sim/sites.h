// A joined mesh whose machines are behind the NATs of their sites.
#pragma once

#include "sim/networks.h"

namespace jetway::sim {

struct Place {
    std::size_t site = 0;
    bool relays = true;
    std::vector<std::string> servers{};
};

// The public seed m0, and further machines with the settings of `join`.
inline Network sites_of(std::vector<Place> places) {
    places.insert(places.begin(), Place{});
    base::Random random(1);
    Network network;
    network.kind = Network::Kind::joined;
    network.has_tls = network.has_state = network.options.direct_links = true;
    Topology& topology = network.topology = *make_topology("mesh", places.size(), random);
    topology.seeds = {0};
    for (MachineId id = 0; id < places.size(); ++id) {
        Machine& machine = topology.machines[id];
        machine.site = places[id].site;
        machine.relays = places[id].relays;
        machine.servers = places[id].servers;
        machine.address =
            (machine.site == 0 ? "203.0.113." : "192.168.1.") + std::to_string(id + 1) + ":9001";
    }
    for (Link& link : topology.links) {
        link.a_dials = link.b_dials = false;
        link.latency =
            std::chrono::milliseconds(places[link.a].site == places[link.b].site ? 1 : 10);
    }
    return network;
}

}  // namespace jetway::sim
