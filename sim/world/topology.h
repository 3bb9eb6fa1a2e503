// Topology: the machines of a simulated mesh, their services, and the links between them.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "base/result.h"
#include "base/time.h"
#include "envelope/access.h"
#include "router/services/policy.h"

namespace jetway::sim {

using MachineId = std::uint32_t;  // an index into Topology::machines

// What a NAT does with a packet that no machine behind it has asked for. The last kind drops it, too.
enum class Nat : std::uint8_t { drops, resets, random_ports };

struct Machine {
    std::string name;
    std::vector<std::string> services;
    // For meshes with seeds. A site other than 0 is behind NAT: only its own machines can dial in.
    std::string address{};
    std::size_t site = 0;
    std::vector<std::string> servers{};             // services with an address
    std::optional<envelope::AccessRules> access{};  // if it has other rules than the rest
    Nat nat = Nat::drops;                           // of its site
    bool relays = true;
    bool is_ephemeral = false;
};

// A network link between two machines. Each side can have its own cost for it.
struct Link {
    MachineId a = 0;
    MachineId b = 0;
    std::uint16_t cost_at_a = 1;
    std::uint16_t cost_at_b = 1;
    bool a_dials = true;  // a has a network terminal to b; at least one side must have one
    bool b_dials = true;
    base::Duration latency = std::chrono::milliseconds(1);  // one way
    base::Duration jitter{};                                // up to this much is added
    std::uint64_t bandwidth =
        0;  // bytes per second in each direction; 0 for no limit; its connections share it
    // With a bandwidth: how much of the link's time a sender may fill ahead, as TCP fills a buffer.
    base::Duration queue = std::chrono::milliseconds(2);
    std::uint32_t loss_per_mille = 0;  // TCP retransmits a lost segment, and all behind it waits
    // All links with the same machine here share the bandwidth, which is that of its line.
    std::optional<MachineId> line_of{};

    MachineId other(MachineId machine) const { return machine == a ? b : a; }
};

struct Topology {
    std::vector<Machine> machines;
    std::vector<Link> links;
    std::map<std::string, services::Policy> policies;  // by service
    // If there are seeds, the routers choose their links themselves. `links` are then the network.
    std::vector<MachineId> seeds{};
    std::size_t neighbours = 4;

    // Machines m0, m1, … without services or links.
    static Topology of(std::size_t machines);

    void join(std::size_t a, std::size_t b);
    // The index of the link between two machines, or links.size() if there is none.
    std::size_t link_between(MachineId a, MachineId b) const;
    // Gives the services s0, s1, … to the machines in turn, each one to `copies` machines.
    void deal_services(std::size_t services, std::size_t copies = 1);
};

// `kind` is line, ring, mesh, star, grid, random or scale-free. A random mesh is a tree with about
// twice as many links as a tree needs. In a scale-free mesh, each machine joins up to two others,
// and prefers those that have many links. Errors have the code `usage`.
base::Result<Topology> make_topology(std::string_view kind, std::size_t machines,
                                     base::Random& random);

}  // namespace jetway::sim
