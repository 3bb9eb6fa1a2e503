// Run: one seed from beginning to end. The seed decides the mesh, its options and its faults
// (sim/plan.h). The checker watches the mesh while it runs. After the faults have ended, the mesh
// must settle, and then work (sim/liveness.h). Every eighth seed is a run of sim/seeded_run.h.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/faults.h"

namespace jetway::sim {

struct RunOptions {
    std::size_t least_machines = 3;
    std::size_t most_machines = 30;
    bool story = false;  // keep the lines that tell what happens
    bool takes_shortcuts = true;
    bool is_tracing = false;  // the routers sample a fifth of all envelopes
};

struct Outcome {
    std::uint64_t seed = 0;
    std::string violation;  // what was wrong; empty if nothing was
    std::string what;       // the mesh and its faults, in one line
    std::size_t machines = 0;
    base::Duration simulated{};
    base::Duration settled_after{};  // time from the end of the faults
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
    std::uint64_t jobs = 0;              // that had to outlast orderly operations
    std::uint64_t direct_flows = 0;      // flows that got a direct link
    std::uint64_t fingerprint = 0;
    std::uint64_t output_hash = 0;
    std::array<std::uint64_t, fault_names.size()> faults{};
    std::vector<std::string> story;

    // Takes the figures of a run that began at `begin`.
    void note_totals(const World& world, const Checker& checker, base::Instant begin);
    void note_totals(const World& world, const Checker& checker, const Faults& injected,
                     base::Instant begin);
};

// The same seed and options give the same outcome.
Outcome run(std::uint64_t seed, const RunOptions& options);

}  // namespace jetway::sim
