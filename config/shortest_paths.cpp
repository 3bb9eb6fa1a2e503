#include "config/shortest_paths.h"

#include <utility>

namespace jetway::config {

ShortestPaths::ShortestPaths(const LinkGraph& graph, const std::vector<std::size_t>& targets)
    : graph_(graph), paths_(graph.size()) {
    Offers offers;
    for (const std::size_t target : targets) {
        offers.emplace(Distance{}, target, std::nullopt);
    }
    settle(std::move(offers), [this](std::size_t machine) { return &paths_[machine]; });
}

void ShortestPaths::settle(Offers offers, const std::function<Path*(std::size_t)>& path_of) const {
    while (!offers.empty()) {
        const auto [distance, machine, next_hop] = offers.top();
        offers.pop();
        Path& path = *path_of(machine);
        if (path.distance) {
            continue;
        }
        path = {distance, next_hop};
        for (const auto& [neighbour, link] : graph_[machine]) {
            if (const Path* other = path_of(neighbour); other != nullptr && !other->distance) {
                offers.emplace(Distance{distance.cost + link.cost_in, distance.hops + 1}, neighbour,
                               machine);
            }
        }
    }
}

std::map<std::size_t, ShortestPaths::Path> ShortestPaths::subtree(std::size_t root) const {
    std::map<std::size_t, Path> found;
    std::vector<std::size_t> pending{root};
    while (!pending.empty()) {
        const std::size_t machine = pending.back();
        pending.pop_back();
        found.emplace(machine, Path{});
        for (const auto& [neighbour, link] : graph_[machine]) {
            if (paths_[neighbour].next_hop == machine) {
                pending.push_back(neighbour);
            }
        }
    }
    return found;
}

std::map<std::size_t, ShortestPaths::Path> ShortestPaths::detours(const Failure& failure) const {
    std::map<std::size_t, Path> changed = subtree(failure.machine);
    if (!failure.link_to) {
        changed.erase(failure.machine);
    }
    Offers offers;
    for (const auto& [machine, path] : changed) {
        for (const auto& [neighbour, link] : graph_[machine]) {
            const bool down = failure.link_to
                                  ? machine == failure.machine && neighbour == failure.link_to
                                  : neighbour == failure.machine;
            const std::optional<Distance>& rest = paths_[neighbour].distance;
            if (rest && !down && !changed.contains(neighbour)) {
                offers.emplace(Distance{rest->cost + link.cost_out, rest->hops + 1}, machine,
                               neighbour);
            }
        }
    }
    settle(std::move(offers), [&changed](std::size_t machine) {
        const auto found = changed.find(machine);
        return found == changed.end() ? nullptr : &found->second;
    });
    return changed;
}

}  // namespace jetway::config
