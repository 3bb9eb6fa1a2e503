// DeployedMesh: all machines and links of the deployment file. Gossip knows only machines to which
// there is a route. With the file, a router can also name those that are cut off, and say which
// machine is missing on the way.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace jetway::router {

struct DeployedMachine {
    std::vector<std::string> neighbours;  // no matter which end dials
    std::vector<std::string> services;
};

using DeployedMesh = std::map<std::string, DeployedMachine, std::less<>>;

// Machines that can't be reached. Every way to them leads through one of the machines in `behind`,
// which are the first ones on these ways that can't be reached either. `behind` is empty if the
// machines themselves have links with machines that can be reached, or if no way leads to them.
struct CutOff {
    std::vector<std::string_view> machines;
    std::vector<std::string_view> behind;
};

std::vector<CutOff> cut_off_machines(const DeployedMesh& mesh,
                                     const std::function<bool(std::string_view)>& reachable);

}  // namespace jetway::router
