#include "sim/networks.h"

#include <algorithm>
#include <array>

#include "base/ensure.h"
#include "config/deployment.h"
#include "config/joined_file.h"
#include "envelope/digest.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::sim {

namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;

constexpr std::size_t wide_area_machines_max = 12;

// Small meshes run more often, because they show most problems, and show them sooner.
std::size_t draw_size(base::Random& random, std::size_t least, std::size_t most, int draws) {
    std::size_t size = most;
    for (int i = 0; i < draws; ++i) {
        size = std::min(size, least + random.below(most - least + 1));
    }
    return size;
}

void draw_written_links(Topology& topology, base::Random& random) {
    const bool has_costs = random.below(3) == 0;
    const bool is_one_sided = random.below(4) == 0;
    const std::uint64_t latency = random.below(3) == 0 ? 30'000 : 1'000;
    for (Link& link : topology.links) {
        link.latency = microseconds(50 + random.below(latency));
        link.jitter = microseconds(random.below(2) == 0 ? 0 : random.below(latency));
        link.bandwidth = random.below(6) == 0 ? 20'000 + random.below(1'000'000) : 0;
        if (has_costs) {
            link.cost_at_a = static_cast<std::uint16_t>(1 + random.below(10));
            link.cost_at_b = random.below(3) == 0 ? static_cast<std::uint16_t>(1 + random.below(10))
                                                  : link.cost_at_a;
        }
        if (is_one_sided && random.below(2) == 0) {
            (random.below(2) == 0 ? link.a_dials : link.b_dials) = false;
        }
    }
}

void make_wide_area(Link& link, base::Random& random) {
    link.bandwidth = std::uint64_t{32'000} << random.below(9);
    link.latency = milliseconds(5 + random.below(random.below(4) == 0 ? 350 : 100));
    const std::uint64_t has_jitter = random.below(2);
    link.jitter = milliseconds(has_jitter * random.below(20));
    link.queue = milliseconds(20 + random.below(600));
    link.loss_per_mille = random.below(3) == 0 ? 10 : 0;
}

void draw_written_options(router::Options& options, base::Random& random) {
    options.gossip.interval = milliseconds(1000 + random.below(4001));
    options.gossip.min_interval = milliseconds(random.below(4) == 0 ? random.below(100) : 20);
    // Most queues are large. In some meshes they soon get long, and in some they soon get full.
    if (const std::uint64_t queue = random.below(6); queue < 2) {
        options.terminal.queue =
            queue == 0 ? 2'000 + random.below(60'000) : 200'000 + random.below(400'000);
    }
    options.hop_limit = static_cast<std::uint8_t>(random.below(6) == 0 ? 2 + random.below(6) : 32);
    options.check.interval = milliseconds(300 + random.below(5'000));
    options.check.timeout = milliseconds(200 + random.below(2'000));
    options.request_timeout = milliseconds(500 + random.below(30'000));
    options.streams.memory = std::size_t{1} << 20U;
}

void draw_written(Network& network, base::Random& random, std::size_t machines) {
    static constexpr std::array<std::string_view, 7> shapes = {
        "line", "ring", "mesh", "star", "grid", "random", "scale-free"};
    network.shape =
        shapes[machines > 12 && random.below(4) != 0 ? 5 + random.below(2) : random.below(7)];
    network.topology = *make_topology(network.shape, machines, random);
    draw_written_links(network.topology, random);
    draw_written_options(network.options, random);
    network.has_tls = random.below(4) == 0;
    network.has_state = random.below(2) == 0;
    network.is_wide_area = random.below(3) == 0 && machines <= wide_area_machines_max;
    for (Link& link : network.topology.links) {
        if (network.is_wide_area && random.below(2) == 0) {
            make_wide_area(link, random);
        }
    }
}

// The seeds are public, and come first. All sites use the same private addresses. The last machine
// is behind NAT if any site is.
Topology draw_sites(base::Random& random, std::size_t machines, std::size_t seeds_max,
                    std::size_t sites) {
    Topology topology = *make_topology("mesh", machines, random);
    const std::size_t seeds = 1 + random.below(std::min(seeds_max, machines - 1));
    const std::size_t first_site = sites > 0 && random.below(5) < 3 ? 1 : 0;  // 0 is the Internet
    std::vector<std::size_t> site_sizes(1 + sites);
    const std::string prefix = "m" + std::to_string(random.below(1000)) + "-";  // shuffles the ring
    for (MachineId id = 0; id < machines; ++id) {
        Machine& machine = topology.machines[id];
        machine.name = prefix + std::to_string(id);
        machine.site = id < seeds           ? 0
                       : id + 1 == machines ? sites
                                            : first_site + random.below(1 + sites - first_site);
        machine.address = (machine.site == 0 ? "203.0.113." : "192.168.1.") +
                          std::to_string(++site_sizes[machine.site]) + ":9001";
        if (id < seeds) {
            topology.seeds.push_back(id);
        }
    }
    for (Link& link : topology.links) {
        const bool is_local = topology.machines[link.a].site == topology.machines[link.b].site;
        link.a_dials = link.b_dials = false;
        link.latency = microseconds(50 + random.below(is_local ? 1'000 : 30'000));
    }
    return topology;
}

void draw_seeded(Network& network, base::Random& random, std::size_t machines) {
    network.shape = "seeded mesh";
    network.topology =
        draw_sites(random, machines, 3, random.below(3) == 0 ? 0 : 1 + random.below(4));
    network.topology.neighbours = 2 + 2 * random.below(3);
    network.options.keeps_members = true;
    network.has_state = random.below(2) == 0;
}

// The limits shrink with the lines and the jobs.
void draw_thin_lines(Network& farm, base::Random& random) {
    std::vector<std::uint64_t> rates{1'000'000};
    while (rates.size() < farm.machines()) {
        rates.push_back(random.below(2) == 0 ? 20'000 + random.below(40'000) : 500'000);
    }
    for (Link& link : farm.topology.links) {
        link.line_of = rates[link.a] < rates[link.b] ? link.a : link.b;
        link.bandwidth = rates[*link.line_of];
        link.queue = milliseconds(100);
    }
    if (random.below(2) == 0) {
        farm.options.terminal.queue /= 8;
        farm.options.terminal.unacknowledged /= 8;
    }
}

config::MachineConfig joined_machine(const Topology& topology, MachineId id) {
    config::JoinedFile file{.machine = topology.machines[id].name,
                            .issuer = topology.machines.front().name,
                            .seeds = {},
                            .listen = "tls://[::]:9001",
                            .state = "state",
                            .relays = topology.machines[id].relays};
    for (const MachineId seed : topology.seeds) {
        file.seeds.push_back(*base::parse_address("tls://" + topology.machines[seed].address));
    }
    const config::Checked checked = config::parse_deployment(file.text());
    const auto machine =
        checked.deployment ? checked.deployment->machine(file.machine) : std::nullopt;
    ensure(machine.has_value(), "the file that `join` writes is valid");
    return *machine;
}

// Each site has its own distance from the Internet's core, so no detour is faster than a direct path.
void draw_joined(Network& network, base::Random& random, std::size_t machines) {
    constexpr std::size_t sites_max = 4;
    network.shape = "joined mesh";
    const std::size_t site_count = 1 + random.below(sites_max);
    const std::size_t seeds_max = random.below(2) == 0 ? 1 : 3;
    Topology& topology = network.topology = draw_sites(random, machines, seeds_max, site_count);
    std::array<base::Duration, 1 + sites_max> distances{};
    std::array<Nat, 1 + sites_max> nats{};
    for (std::size_t site = 0; site <= sites_max; ++site) {
        distances[site] = microseconds(2'500 + random.below(12'000));
        nats[site] = site == 0 ? Nat::resets : static_cast<Nat>(random.below(5) % 3);
    }
    for (MachineId id = 0; id < machines; ++id) {
        topology.machines[id].nat = nats[topology.machines[id].site];
        topology.machines[id].relays = id < topology.seeds.size() || random.below(5) != 0;
    }
    const bool is_narrow = random.below(3) == 0;
    network.is_wide_area = random.below(8) == 0 && machines <= wide_area_machines_max;
    for (Link& link : topology.links) {
        const std::size_t a = topology.machines[link.a].site;
        const std::size_t b = topology.machines[link.b].site;
        link.latency = a == b ? link.latency : distances[a] + distances[b];
        link.bandwidth = is_narrow ? 20'000'000 : 0;
        if (network.is_wide_area && a != b && random.below(2) == 0) {
            make_wide_area(link, random);
        }
    }
    const config::MachineConfig issuer = joined_machine(topology, 0);
    network.options = config::router_options(issuer);
    network.has_tls = network.has_state = true;
    network.is_edited = random.below(8) == 0;
    topology.neighbours = network.is_edited ? 2 : issuer.neighbours;
}

}  // namespace

std::size_t Network::behind_nat() const {
    return machines() -
           static_cast<std::size_t>(std::ranges::count(topology.machines, 0U, &Machine::site));
}

void Network::set_up(World& world, base::Random& random) const {
    for (HostId id = 0; id < machines(); ++id) {
        Host& host = world.host(id);
        host.has_state = has_state;
        if (has_tls) {
            host.certificate = {.names = {host.name}, .key = "key of " + host.name};
        }
        if (kind == Kind::joined) {
            router::Options own = config::router_options(joined_machine(topology, id));
            own.services = std::move(host.options.services);
            own.access = std::move(host.options.access);
            own.takes_shortcuts = options.takes_shortcuts;
            own.tracing = options.tracing;
            if (is_farm) {
                own.terminal.queue = options.terminal.queue;
                own.terminal.unacknowledged = options.terminal.unacknowledged;
                host.certificate.key = envelope::sha256_hex(base::as_bytes(host.name));
                host.certificate.not_after = 86'400;
                host.certificate.claims.is_ephemeral = topology.machines[id].is_ephemeral;
                host.certificate.claims.roles.assign(is_rented(id) ? 1 : 0, "gpu");
                host.certificate.claims.limits = is_rented(id) ? rented_limits : std::nullopt;
                host.records.set_keys(HostRecords::keys_of(host.certificate, [] { return 1; }));
            }
            own.direct_links = own.direct_links && !(is_edited && random.below(8) == 0);
            host.options = std::move(own);
        }
        if (kind != Kind::written) {
            const Machine& machine = topology.machines[id];
            world.story(host.name + " is at " + machine.address + " in site " +
                        std::to_string(machine.site) + " with NAT " +
                        std::to_string(static_cast<int>(machine.nat)) +
                        (machine.relays ? "" : ", and relays nothing"));
        }
    }
}

Network draw_network(base::Random& random, Network::Kind kind, std::size_t least,
                     std::size_t most) {
    constexpr std::size_t usual_joined_max = 12;
    Network network;
    network.kind = kind;
    network.options.history = 100;
    if (kind == Network::Kind::written) {
        draw_written(network, random, draw_size(random, least, most, 2));
    } else if (kind == Network::Kind::seeded) {
        draw_seeded(network, random, draw_size(random, least, most, 3));
    } else {
        most = random.below(16) == 0 ? most : std::clamp(usual_joined_max, least, most);
        draw_joined(network, random, draw_size(random, least, most, 2));
    }
    return network;
}

Network draw_farm(base::Random& random, std::size_t most) {
    Network farm;
    farm.kind = Network::Kind::joined;
    farm.is_farm = farm.has_tls = farm.has_state = true;
    Topology& topology = farm.topology =
        draw_sites(random, std::min(most, farm_machines_min + random.below(3)), 1, 1);
    enrollment::Invitation fleet;
    for (MachineId id = 1; id < farm.machines(); ++id) {
        Machine& machine = topology.machines[id];
        machine.site = id;
        machine.address = "192.168.1.1:9001";
        machine.nat = static_cast<Nat>(random.below(3));
        machine.relays = false;
        machine.is_ephemeral = farm.is_rented(id) && random.below(3) != 0;
        if (machine.is_ephemeral) {
            fleet.name = "gpu" + std::to_string(id) + "-*";
            machine.name = enrollment::ephemeral_name(fleet, machine.name);
        }
    }
    const base::Duration latency = milliseconds(5 + random.below(20));
    for (Link& link : topology.links) {
        link.latency = latency;
    }
    farm.options = config::router_options(joined_machine(topology, 0));
    farm.has_thin_lines = random.below(2) == 0;
    farm.shape = farm.has_thin_lines ? "farm with thin lines" : "farm";
    if (farm.has_thin_lines) {
        draw_thin_lines(farm, random);
    }
    return farm;
}

}  // namespace jetway::sim
