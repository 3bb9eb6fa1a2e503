#include "router/connections/deployed_mesh.h"

#include <algorithm>
#include <set>

namespace jetway::router {

std::vector<CutOff> cut_off_machines(const DeployedMesh& mesh,
                                     const std::function<bool(std::string_view)>& reachable) {
    // The machines that can't be reached: those that have a link with one that can, and the others.
    std::vector<std::string_view> nearest;
    std::set<std::string_view> farther;
    for (const auto& [name, machine] : mesh) {
        if (!reachable(name)) {
            const bool near =
                std::any_of(machine.neighbours.begin(), machine.neighbours.end(), reachable);
            if (near) {
                nearest.push_back(name);
            } else {
                farther.insert(name);
            }
        }
    }
    std::vector<CutOff> found;
    if (!nearest.empty()) {
        found.push_back({nearest, {}});
    }
    // Those that are linked with each other are behind the same machines.
    while (!farther.empty()) {
        CutOff part;
        std::set<std::string_view> behind;
        std::vector<std::string_view> next{farther.extract(farther.begin()).value()};
        while (!next.empty()) {
            const std::string_view at = next.back();
            next.pop_back();
            part.machines.push_back(at);
            for (const std::string& neighbour : mesh.find(at)->second.neighbours) {
                if (farther.erase(neighbour) > 0) {
                    next.push_back(neighbour);
                } else if (std::binary_search(nearest.begin(), nearest.end(), neighbour)) {
                    behind.insert(neighbour);
                }
            }
        }
        part.behind.assign(behind.begin(), behind.end());
        found.push_back(std::move(part));
    }
    return found;
}

}  // namespace jetway::router
