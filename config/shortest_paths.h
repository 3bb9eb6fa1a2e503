// ShortestPaths: the best path from every machine of a deployment to the nearest of some targets.
// Like routers, it takes the least cost, and among equal costs the fewest hops.
//
// One run of Dijkstra's algorithm, backwards from the targets, gives a tree of all paths. A failure
// changes only the paths that lead through it, so only that subtree is computed again.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <queue>
#include <tuple>
#include <vector>

namespace jetway::config {

// Machines are numbers. A link is listed at both of its ends.
struct GraphLink {
    std::uint64_t cost_out = 1;  // from the machine that lists it
    std::uint64_t cost_in = 1;
};
using LinkGraph = std::vector<std::map<std::size_t, GraphLink>>;  // by machine and neighbour

struct Distance {
    std::uint64_t cost = 0;
    std::uint64_t hops = 0;

    auto operator<=>(const Distance&) const = default;
};

class ShortestPaths {
public:
    struct Path {
        std::optional<Distance> distance;     // nothing: no target can be reached
        std::optional<std::size_t> next_hop;  // nothing at a target, too
    };

    // A machine is down, or only its link to its next hop.
    struct Failure {
        std::size_t machine = 0;
        std::optional<std::size_t> link_to;
    };

    ShortestPaths(const LinkGraph& graph, const std::vector<std::size_t>& targets);

    const Path& from(std::size_t machine) const { return paths_[machine]; }

    // The paths that the failure changes, by the machine where they start.
    std::map<std::size_t, Path> detours(const Failure& failure) const;

private:
    // A path that is offered to a machine: its distance, the machine, and its next hop.
    using Offer = std::tuple<Distance, std::size_t, std::optional<std::size_t>>;
    using Offers = std::priority_queue<Offer, std::vector<Offer>, std::greater<>>;

    // Gives each machine its best offer. `path_of` is nullptr for the machines to leave out.
    void settle(Offers offers, const std::function<Path*(std::size_t)>& path_of) const;
    // An empty path for the machine, and for all whose paths lead through it.
    std::map<std::size_t, Path> subtree(std::size_t root) const;

    const LinkGraph& graph_;
    std::vector<Path> paths_;
};

}  // namespace jetway::config
