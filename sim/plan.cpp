#include "sim/plan.h"

#include <algorithm>
#include <array>

#include "sim/stream_load.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;

constexpr std::size_t wide_area_machines_max = 12;

void draw_links(Topology& topology, base::Random& random) {
    const bool costs = random.below(3) == 0;
    const bool one_sided = random.below(4) == 0;
    const std::uint64_t latency = random.below(3) == 0 ? 30'000 : 1'000;
    for (Link& link : topology.links) {
        link.latency = std::chrono::microseconds(50 + random.below(latency));
        link.jitter = std::chrono::microseconds(random.below(2) == 0 ? 0 : random.below(latency));
        link.bandwidth = random.below(6) == 0 ? 20'000 + random.below(1'000'000) : 0;
        if (costs) {
            link.cost_at_a = static_cast<std::uint16_t>(1 + random.below(10));
            link.cost_at_b = random.below(3) == 0 ? static_cast<std::uint16_t>(1 + random.below(10))
                                                  : link.cost_at_a;
        }
        if (one_sided && random.below(2) == 0) {
            (random.below(2) == 0 ? link.a_dials : link.b_dials) = false;
        }
    }
}

// Half of these runs have only faults that a link must ride out. No request may fail in them.
void draw_wide_area(Plan& plan, base::Random& random) {
    plan.wide_area = plan.traffic = true;
    for (Link& link : plan.topology.links) {
        if (random.below(2) == 0) {
            link.bandwidth = std::uint64_t{32'000} << random.below(9);
            link.latency = milliseconds(5 + random.below(random.below(4) == 0 ? 350 : 100));
            link.jitter = milliseconds(random.below(2) * random.below(20));
            link.queue = milliseconds(20 + random.below(600));
            link.loss_per_mille = random.below(3) == 0 ? 10 : 0;
        }
    }
    if (random.below(2) == 0) {
        plan.kinds.clear();
        for (const Fault fault : {Fault::reset, Fault::half_open}) {
            if (random.below(3) != 0) {
                plan.kinds.push_back(fault);
            }
        }
    }
    if (random.below(2) == 0) {
        plan.kinds.push_back(Fault::rebind);
    }
}

void draw_options(router::Options& options, base::Random& random) {
    options.gossip.interval = milliseconds(1000 + random.below(4001));
    options.gossip.min_interval = milliseconds(random.below(4) == 0 ? random.below(100) : 20);
    // Most queues are large. In some meshes they soon get long, and in some they soon get full.
    const std::array<std::size_t, 6> queues = {2'000 + random.below(60'000),
                                               200'000 + random.below(400'000),
                                               8U << 20U,
                                               8U << 20U,
                                               8U << 20U,
                                               8U << 20U};
    options.terminal.queue = queues[random.below(6)];
    options.hop_limit = static_cast<std::uint8_t>(random.below(6) == 0 ? 2 + random.below(6) : 32);
    options.history = 100;
}

// Some runs have no faults, and some have faults of one kind only.
void draw_kinds(std::vector<Fault>& kinds, base::Random& random) {
    if (random.below(10) == 0) {
        return;
    }
    const bool single = random.below(3) == 0;
    constexpr auto drawn = static_cast<std::size_t>(Fault::forger);  // draw_plan() draws the others
    const std::size_t only = random.below(drawn);
    for (std::size_t i = 0; i < drawn; ++i) {
        const bool rare = i >= static_cast<std::size_t>(Fault::twin);  // they hide other problems
        if (single ? i == only : random.below(rare ? 10 : 2) == 0) {
            kinds.push_back(static_cast<Fault>(i));
        }
    }
}

void draw_balancing(Plan& plan, base::Random& policies) {
    router::Options& options = plan.options;
    for (const Machine& machine : plan.topology.machines) {
        for (const std::string& service : machine.services) {
            if (!plan.topology.policies.contains(service) && policies.below(3) != 0) {
                plan.topology.policies.emplace(service, any_policy(policies));
            }
        }
    }
    // Even the shortest queue must have room for a full announcement. A policy makes it longer: by
    // up to 160 bytes in the service's entry, or by an entry of 200 bytes.
    for (const Machine& machine : plan.topology.machines) {
        options.terminal.queue += 160 * machine.services.size();
    }
    options.terminal.queue += plan.servers ? 2'000 : 1'000;
    plan.answers = policies.below(2) == 0;
    options.check.interval = milliseconds(300 + policies.below(5'000));
    options.check.timeout = milliseconds(200 + policies.below(2'000));
    options.request_timeout = milliseconds(500 + policies.below(30'000));
}

void draw_streams(Plan& plan, base::Random& random) {
    streams::Options& options = plan.options.streams;
    options.memory = std::size_t{1} << 20U;
    if (plan.has(Fault::rebind)) {  // several links of a path may recover one after the other
        options.patience = std::chrono::seconds(30);
    } else if (!plan.wide_area && std::ranges::all_of(plan.topology.links, [](const Link& link) {
                   return link.bandwidth == 0;
               })) {
        options.patience = std::chrono::seconds(2 + random.below(14));
        options.is_patience_fixed = true;
    }
    for (Machine& machine : plan.topology.machines) {
        machine.servers = {std::string(StreamLoad::open_service)};
        if (plan.access.is_on()) {
            machine.servers.emplace_back(Access::of_streams);
        }
        plan.options.terminal.queue += 200 * machine.servers.size();  // for the announcements
    }
}

}  // namespace

bool Plan::has(Fault fault) const {
    return std::find(kinds.begin(), kinds.end(), fault) != kinds.end();
}

bool Plan::rides_out() const {
    return wide_area && std::all_of(kinds.begin(), kinds.end(), [](Fault fault) {
               return fault == Fault::reset || fault == Fault::half_open || fault == Fault::rebind;
           });
}

bool Plan::gets_no_slot(const Ledger::Entry& job) const {
    const std::string service = job.destination.substr(0, job.destination.find('@'));
    const auto policy = topology.policies.find(service);
    return policy != topology.policies.end() &&
           policy->second.kind == services::Policy::Kind::pool &&
           access.is_rogue(topology.machines[job.from].name);
}

services::Policy any_policy(base::Random& policies) {
    static constexpr std::array<std::string_view, 11> all = {
        "round-robin",
        "least-conn",
        "random",
        "weighted",
        "nearest",
        "sticky source",
        "sticky header:none",
        "fastest",
        "nearest breaker=errors:1,interval:1s,eject:500ms",
        "round-robin breaker=errors:2,eject:2s,max_ejected:100%,requests:3",
        "nearest split=v1:50,v2:50"};
    return *services::parse_policy(all[policies.below(all.size())]);
}

Plan draw_plan(base::Random& random, base::Random& policies, std::size_t least, std::size_t most) {
    Plan plan;
    const std::size_t span = most - least + 1;
    // Small meshes run more often, because they show most problems, and show them sooner.
    const std::size_t machines = least + std::min(random.below(span), random.below(span));
    static constexpr std::array<std::string_view, 7> shapes = {
        "line", "ring", "mesh", "star", "grid", "random", "scale-free"};
    const std::string_view shape =
        shapes[machines > 12 && random.below(4) != 0 ? 5 + random.below(2) : random.below(7)];
    plan.topology = *make_topology(shape, machines, random);
    plan.topology.deal_services(1 + random.below(machines), 1 + random.below(3));
    draw_links(plan.topology, random);
    draw_options(plan.options, random);
    plan.traffic = random.below(2) == 0;
    draw_kinds(plan.kinds, random);
    base::Random more = policies;  // a copy, so that the rest of each seed stays as it was
    for (const Fault fault : {Fault::forger, Fault::greedy, Fault::echo}) {
        if (more.next() % (fault == Fault::forger ? 8U : 32U) == 7) {
            plan.kinds.push_back(fault);
        }
    }
    // No checksum protects the simulated bytes. So a stream can't keep its promise if they are damaged.
    plan.streams = !plan.has(Fault::corrupt) && more.next() % 2 == 0;
    // Damaged or invented catalogs say anything about servers.
    plan.servers = !plan.has(Fault::corrupt) && !plan.has(Fault::liar) &&
                   !plan.has(Fault::forger) && more.next() % 4 == 0;
    if (more.next() % 8 == 0) {
        plan.kinds.push_back(Fault::restart);
    }
    if (more.next() % 3 == 0 && machines <= wide_area_machines_max) {
        draw_wide_area(plan, more);
    } else if (more.next() % 2 == 0) {  // most faults are too short for the default
        plan.options.terminal.dead_after = milliseconds(900 + more.below(2'000));
    }
    if (plan.has(Fault::greedy)) {
        // A greedy program would fill slow links for minutes, as any long transfer does.
        for (Link& link : plan.topology.links) {
            link.bandwidth = 0;
        }
    }
    draw_balancing(plan, policies);
    // A pool's slot is free only when its worker answers. Over far links, one slot takes minutes.
    if (plan.answers && !plan.wide_area && more.next() % 3 == 0) {
        plan.topology.policies.insert_or_assign("s0", *services::parse_policy("pool"));
    }
    if (plan.rides_out()) {
        plan.options.terminal.queue = terminal::Options().queue;
        std::erase_if(plan.topology.policies,
                      [](const auto& one) { return one.second.breaker.on(); });
    }
    // TLS would notice damaged bytes, and its stand-in doesn't.
    if (!plan.has(Fault::corrupt) && more.next() % 3 == 0) {
        plan.access.draw(more, plan.topology, plan.options);
    }
    if (plan.streams) {
        draw_streams(plan, more);
    }
    plan.what = std::string(shape) + " of " + std::to_string(machines) + ", " +
                std::to_string(plan.topology.links.size()) +
                (plan.wide_area ? " wide-area links" : " links") + plan.access.what();
    for (const Fault fault : plan.kinds) {
        plan.what += (fault == plan.kinds.front() ? "; " : ", ") +
                     std::string(fault_names[static_cast<std::size_t>(fault)]);
    }
    return plan;
}

}  // namespace jetway::sim
