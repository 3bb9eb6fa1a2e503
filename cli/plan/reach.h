// Reach: which machine reaches which, and how. `plan` compares the Reach of a simulated deployment
// with that of another one, or of the mesh that runs now.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cli/options.h"

namespace jetway::cli {

// A route: its first neighbour, its number of links, and their total cost.
struct Way {
    std::string neighbour;
    std::uint32_t hops = 0;
    std::uint32_t cost = 0;

    friend bool operator==(const Way&, const Way&) = default;
};

// The route to the nearest machine that has a service.
struct NearestWay {
    std::string machine;
    Way way;  // 0 hops if the machine has the service itself
};

struct Reach {
    std::vector<std::string> machines;  // those that run, in the order of the file
    std::map<std::string, std::set<std::string>> services;    // by machine
    std::map<std::pair<std::string, std::string>, Way> ways;  // (from, to)
    std::set<std::string> silent;                             // machines that did not answer

    bool has(const std::string& machine) const;
    // nullptr if there is no route.
    const Way* way(const std::string& from, const std::string& to) const;
    std::optional<NearestWay> nearest(const std::string& from, const std::string& service) const;
    // Sorted by name.
    std::vector<std::string> machines_with(const std::string& service) const;
    std::set<std::string> service_names() const;
    // The groups of machines that reach one another. A healthy mesh is one group.
    std::vector<std::vector<std::string>> islands() const;
};

// Answers Reach::way() and Reach::nearest() for one machine after the other, without a search.
class ReachIndex {
public:
    using Machines = std::vector<std::size_t>;

    // `reach` is borrowed.
    explicit ReachIndex(const Reach& reach);

    Machines machine(const std::string& name) const;  // none or one
    const Machines& machines_with(const std::string& service) const;

    void look_from(const std::string& from);
    // nullptr if none of them is reached.
    const Way* nearest(const Machines& machines) const;

private:
    const Reach& reach_;
    std::map<std::string_view, std::size_t> numbers_;  // of machines
    std::map<std::string_view, Machines> offers_;      // by service
    std::vector<const Way*> ways_;                     // by number
};

// The route to a machine, or to the nearest machine that has a service.
struct WayChange {
    std::string from;
    std::string to;
    bool service = false;       // `to` is a service
    std::optional<Way> before;  // not set if there was no route
    std::optional<Way> after;
};

struct ReachChanges {
    std::vector<std::string> machines_come;
    std::vector<std::string> machines_go;
    // (service, machine) on machines that are in both
    std::vector<std::pair<std::string, std::string>> services_come;
    std::vector<std::pair<std::string, std::string>> services_go;
    std::vector<WayChange> unreachable;
    std::vector<WayChange> reachable;  // now, but not before
    std::vector<WayChange> longer;     // at a higher cost
    std::vector<WayChange> shorter;
    std::size_t rerouted = 0;  // use another neighbour at the same cost

    bool empty() const;
};

// Compares the routes between machines that are in both. Machines that did not answer are left out.
ReachChanges compare(const Reach& before, const Reach& after);

// Asks every router of the mesh that runs now. Prints which ones don't answer. If no router is
// reached, it prints why, sets `exit_code` and returns nothing.
std::optional<Reach> read_live_reach(const RouterOptions& options, int& exit_code);

}  // namespace jetway::cli
