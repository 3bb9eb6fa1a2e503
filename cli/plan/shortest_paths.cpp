#include "cli/plan/shortest_paths.h"

#include <algorithm>
#include <queue>
#include <tuple>

namespace jetway::cli {

namespace {

struct Edge {
    sim::MachineId to = 0;
    std::uint32_t cost = 0;
};

struct Path {
    std::uint32_t cost = envelope::infinity;
    std::uint32_t hops = 0;
    sim::MachineId neighbour = 0;
    sim::MachineId end = 0;

    bool operator>(const Path& other) const {
        return std::tie(cost, hops, neighbour) > std::tie(other.cost, other.hops, other.neighbour);
    }
};

// Dijkstra's algorithm.
std::vector<Path> paths_from(const sim::Topology& topology, sim::MachineId from,
                             const std::vector<std::vector<Edge>>& edges) {
    std::vector<Path> best(edges.size());
    std::priority_queue<Path, std::vector<Path>, std::greater<>> open;
    open.push(best[from] = {.cost = 0, .end = from});
    while (!open.empty()) {
        const Path path = open.top();
        open.pop();
        if (path > best[path.end] || (path.hops > 0 && !topology.machines[path.end].relays)) {
            continue;
        }
        for (const Edge& edge : edges[path.end]) {
            const Path longer{path.cost + edge.cost, path.hops + 1,
                              path.hops == 0 ? edge.to : path.neighbour, edge.to};
            if (best[edge.to] > longer) {
                open.push(best[edge.to] = longer);
            }
        }
    }
    return best;
}

}  // namespace

Reach compute_reach(const sim::Topology& topology, const Failures& failures,
                    const PlanProgress& progress) {
    const auto runs = [&failures](sim::MachineId machine) {
        return std::ranges::count(failures.machines, machine) == 0;
    };
    std::vector<std::vector<Edge>> edges(topology.machines.size());
    for (std::size_t i = 0; i < topology.links.size(); ++i) {
        const sim::Link& link = topology.links[i];
        if (runs(link.a) && runs(link.b) && std::ranges::count(failures.links, i) == 0) {
            edges[link.a].push_back({link.b, link.cost_at_a});
            edges[link.b].push_back({link.a, link.cost_at_b});
        }
    }
    Reach reach;
    std::map<std::string, sim::MachineId> by_name;
    for (sim::MachineId id = 0; id < topology.machines.size(); ++id) {
        const sim::Machine& machine = topology.machines[id];
        if (runs(id)) {
            by_name.emplace(machine.name, id);
            reach.machines.push_back(machine.name);
            reach.services[machine.name].insert(machine.services.begin(), machine.services.end());
        }
    }
    std::size_t done = 0;
    for (const auto& [name, from] : by_name) {
        progress("routes of " + std::to_string(++done) + " of " + std::to_string(by_name.size()) +
                 " machines");
        const std::vector<Path> paths = paths_from(topology, from, edges);
        for (const auto& [other, to] : by_name) {
            if (const Path& path = paths[to]; path.hops > 0) {
                reach.ways.emplace_hint(
                    reach.ways.end(), std::pair(name, other),
                    Way{topology.machines[path.neighbour].name, path.hops, path.cost});
            }
        }
    }
    return reach;
}

}  // namespace jetway::cli
