// Run: one seed from beginning to end. The seed combines a network, workloads and kinds of faults
// (sim/plan.h).
//
//   start ─► calm ─► a round of faults ─► recovery ─► … ─► calm ─► quiet ─► calm ─► last checks
//
// The workloads run in every calm period and every round. Checker watches each step, and Judge
// decides about each call that fails.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/checks/exemptions.h"
#include "sim/checks/overlaps.h"
#include "sim/faults/timeline.h"
#include "sim/networks.h"

namespace jetway::sim {

struct RunOptions {
    std::size_t least_machines = 3;
    std::size_t most_machines = 30;
    bool story = false;  // keep the lines that tell what happens
    bool takes_shortcuts = true;
    bool is_tracing = false;                 // the routers sample a fifth of all envelopes
    std::optional<Network::Kind> network{};  // any kind by default
    std::set<Work> works{};                  // drawn at random if it is empty
    std::set<Exemption> without{};           // these are turned off
    bool draws_topics = true;                // off for seeds that were chosen without topics
};

// The figures of one run, or their sums.
struct Totals {
    std::uint64_t runs = 0;
    std::uint64_t joined_runs = 0;  // with nothing but the settings of `init` and `join`
    base::Duration simulated{};
    std::uint64_t events = 0;
    std::uint64_t states = 0;       // turns that changed a route table, each checked for loops
    std::uint64_t followed = 0;     // steps along routes in these checks
    std::uint64_t sent = 0;         // envelopes that services sent
    std::uint64_t answered = 0;     // envelopes that got an answer
    std::uint64_t choices = 0;      // envelopes whose choice of an instance was checked
    std::uint64_t streams = 0;      // byte streams between programs
    std::uint64_t connections = 0;  // to servers that programs registered
    std::uint64_t holds = 0;        // HOLD frames of the routers that were up at the end
    std::uint64_t protected_served = 0;  // requests and streams that had to stay in tunnels
    std::uint64_t forbidden = 0;         // those that an access rule had to refuse
    std::uint64_t jobs = 0;              // calls of programs with the client library
    std::uint64_t direct_flows = 0;      // flows that got a direct link
    std::array<std::uint64_t, fault_names.size()> faults{};
    Meetings meetings{};
    ExemptionCounts exemptions{};
    Overlaps overlaps;

    void add(const Totals& more);
    // The pairs of a workload and a fault that have never met, such as "events and crash".
    std::vector<std::string> unmet_pairs() const;
};

struct Outcome : Totals {
    std::uint64_t seed = 0;
    std::string violation;  // what was wrong; empty if nothing was
    bool is_unsafe = false;  // the violation is one of safety, and not of success
    std::string what;       // the mesh, its workloads and its faults, in one line
    std::size_t machines = 0;
    base::Duration settled_after{};  // the longest time from the end of faults
    std::uint64_t fingerprint = 0;
    std::uint64_t output_hash = 0;
    std::vector<std::string> story;
};

// The same seed and options give the same outcome.
Outcome run(std::uint64_t seed, const RunOptions& options);

}  // namespace jetway::sim
