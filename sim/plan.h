// Plan: the mesh of one run, its options, and its kinds of faults. The seed decides them before
// anything runs.
#pragma once

#include <string>
#include <vector>

#include "base/random.h"
#include "router/connections/options.h"
#include "sim/access.h"
#include "sim/faults.h"
#include "sim/topology.h"

namespace jetway::sim {

struct Plan {
    Topology topology;
    router::Options options;   // for every machine
    Access access;
    std::vector<Fault> kinds;  // may be empty
    bool traffic = false;      // services send envelopes
    bool answers = false;      // services answer them
    bool streams = false;      // programs use byte streams
    bool servers = false;      // programs register servers, and connect to them
    bool wide_area = false;    // some links are slow, far or lossy, and some envelopes large
    std::string what;          // the mesh and its faults, in one line

    bool has(Fault fault) const;
    // True for a wide-area plan with only faults that links must ride out. No request may fail. It
    // has no breakers and no short queues: what they refuse of a rerouted envelope is `link-lost`.
    bool rides_out() const;
    // True for the job of a machine that a pool excludes. It waits at its own router, perhaps for long.
    bool gets_no_slot(const Ledger::Entry& job) const;
};

// Draws a mesh of `least` to `most` machines. Everything about policies and probes is drawn from
// `policies`. So it has no influence on the mesh and the faults that belong to a seed.
Plan draw_plan(base::Random& random, base::Random& policies, std::size_t least, std::size_t most);

services::Policy any_policy(base::Random& policies);

}  // namespace jetway::sim
