// Proof: runs one mesh with every combination of up to a few failed links and machines, each in
// many orders of events. It proves nothing about larger combinations or other orders.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/time.h"
#include "router/connections/options.h"
#include "sim/world/topology.h"

namespace jetway::sim {

// A link or a machine of the topology.
struct Element {
    bool is_link = false;
    std::size_t index = 0;
};

class Proof {
public:
    // Prepares the runs: every set of 1 to `failures` elements fails `orders` times.
    Proof(Topology topology, router::Options options, std::size_t failures, std::size_t orders);

    std::size_t sets() const { return sets_.size(); }
    std::uint64_t runs() const { return sets_.size() * orders_; }

    struct Outcome {
        std::uint64_t number = 0;
        std::string failed;        // the names of the elements
        std::string violation;     // what was wrong; empty if nothing was
        std::uint64_t states = 0;  // route tables that were checked for loops
        std::uint64_t events = 0;
        base::Duration settled{};  // time from the last failure until no route changed any more
        std::vector<std::string> story;
    };
    // Makes one run: the mesh starts and settles, loses the elements and settles, gets them back
    // and settles. `number` must be below runs(). The same number always gives the same run.
    Outcome run(std::uint64_t number, bool story) const;

    std::string name_of(const Element& element) const;

private:
    Topology topology_;
    router::Options options_;
    std::size_t orders_;
    std::vector<std::vector<Element>> sets_;
};

}  // namespace jetway::sim
