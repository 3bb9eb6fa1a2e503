// Network: the machines of one run, the paths between them, and the settings of their routers.
#pragma once

#include "base/random.h"
#include "router/connections/options.h"
#include "sim/world/topology.h"
#include "sim/world/world.h"

namespace jetway::sim {

struct Network {
    enum class Kind : std::uint8_t {
        joined,   // by `init` and `join`: TLS, sites behind NAT, direct links and rare PINGs
        seeded,   // from a hand-written file with seeds and without TLS, perhaps with NAT
        written,  // from a file that lists the links, with all kinds of settings
    };

    Kind kind = Kind::written;
    std::string shape;
    Topology topology;
    router::Options options;  // joined machines take only `access` and the tests' switches from it
    bool has_tls = false;
    bool has_state = false;
    bool is_wide_area = false;  // some links are slow, far or lossy
    bool is_edited = false;     // joined machines have further settings in their own files
    // A hub, rented machines with the role `gpu`, and last the caller. Each has its own NAT.
    bool is_farm = false;
    bool has_thin_lines = false;                    // they stand in for large jobs
    std::optional<envelope::Limits> rented_limits;  // if those machines are confined

    bool is_rented(MachineId id) const { return is_farm && id > 0 && id + 1 < machines(); }

    std::size_t machines() const { return topology.machines.size(); }
    std::size_t behind_nat() const;
    // True if the times of docs/correctness.md hold.
    bool has_documented_times() const {
        return kind == Kind::joined && !is_wide_area && !is_edited && !has_thin_lines;
    }
    // Gives each host its certificate and its own settings. Call it before any router starts.
    void set_up(World& world, base::Random& random) const;
};

Network draw_network(base::Random& random, Network::Kind kind, std::size_t least, std::size_t most);

inline constexpr std::size_t farm_machines_min = 5;
Network draw_farm(base::Random& random, std::size_t most);

}  // namespace jetway::sim
