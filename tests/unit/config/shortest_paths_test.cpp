#include "config/shortest_paths.h"

#include <doctest/doctest.h>

#include <random>

namespace jetway::config {
namespace {

// Bellman-Ford on the graph without the failed part. The targets are the machines 0 and 1.
std::vector<std::optional<Distance>> reference_distances(LinkGraph graph,
                                                         const ShortestPaths::Failure& failure) {
    for (std::size_t other = 0; other < graph.size(); ++other) {
        if (!failure.link_to || failure.link_to == other) {
            graph[other].erase(failure.machine);
            graph[failure.machine].erase(other);
        }
    }
    std::vector<std::optional<Distance>> best{Distance{}, Distance{}};
    best.resize(graph.size());
    for (std::size_t step = 0; step < graph.size() * graph.size(); ++step) {
        const std::size_t from = step % graph.size();
        for (const auto& [to, link] : graph[from]) {
            if (const std::optional<Distance> rest = best[to]) {
                const Distance offer{rest->cost + link.cost_out, rest->hops + 1};
                best[from] = std::min(best[from].value_or(offer), offer);
            }
        }
    }
    return best;
}

LinkGraph random_link_graph(unsigned seed) {
    std::mt19937 random(seed);
    LinkGraph graph(9);
    for (int i = 0; i < 14; ++i) {
        const std::size_t from = random() % graph.size();
        const std::size_t to = (from + 1 + random() % (graph.size() - 1)) % graph.size();
        graph[from][to].cost_out = graph[to][from].cost_in = 1 + random() % 5;
    }
    return graph;
}

void check_detours(const LinkGraph& graph, const ShortestPaths& paths,
                   const ShortestPaths::Failure& failure) {
    const auto expected = reference_distances(graph, failure);
    const auto detours = paths.detours(failure);
    for (std::size_t from = 0; from < graph.size(); ++from) {
        if (failure.link_to || from != failure.machine) {
            const auto& path = detours.contains(from) ? detours.at(from) : paths.from(from);
            CHECK((path.distance == expected[from]));
        }
    }
}

}  // namespace

TEST_SUITE("config.shortest_paths") {
    TEST_CASE("after any failure, the distances are those of a search from scratch") {
        for (unsigned seed = 0; seed < 100; ++seed) {
            CAPTURE(seed);
            const LinkGraph graph = random_link_graph(seed);
            const ShortestPaths paths(graph, {0, 1});
            for (std::size_t machine = 0; machine < graph.size(); ++machine) {
                check_detours(graph, paths, {machine, std::nullopt});
                check_detours(graph, paths, {machine, paths.from(machine).next_hop});
            }
        }
    }
}

}  // namespace jetway::config
