// Plan: the network, the workloads and the kinds of faults of one run. The seed decides them before
// anything runs, and draws the three apart from each other.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "router/connections/options.h"
#include "sim/checks/access.h"
#include "sim/faults/timeline.h"
#include "sim/networks.h"

namespace jetway::sim {

// The services of the workloads. Those of `messages` are s0, s1, and so on.
namespace service_name {
inline const std::string pool = "render";
inline const std::string plain = "work";
inline const std::string events = "events";
inline const std::string collector = "collect";
inline const std::string open_flow = "sink";
inline const std::string protected_flow = "safe";
inline const std::string open_stream = "pipe";
inline const std::string protected_stream = "vault";  // also a topic
inline const std::string open_topic = "sensor";
}  // namespace service_name

// The policy of the programs' pool.
struct PoolOptions {
    static constexpr base::Duration usual_lost_after = std::chrono::seconds(15);

    std::uint32_t reruns = 0;  // with any, the pool also has a long `wait`
    base::Duration run_timeout{};
    base::Duration lost_after = usual_lost_after;

    // Lists the options that aren't the default, each one after `before`.
    std::string text(const std::string& before, const std::string& equals) const;
};

struct Plan : Network {
    std::set<Work> works;
    std::vector<Fault> kinds;            // may be empty
    std::vector<base::Duration> rounds;  // how long the faults of each round go on
    bool begins_at_start = false;        // the first round doesn't wait until the mesh has formed
    bool has_lone_faults = false;        // each round has one incident, near its beginning
    Access access;
    std::string shared_rules;                     // the entries of `access` in mesh.yml
    std::vector<std::vector<std::string>> names;  // the services of `messages`, by machine
    bool answers = false;                         // those services answer
    bool has_long_job = false;
    PoolOptions pool;
    bool has_short_timeouts = false;  // of links or streams, so that short faults exceed them
    std::string what;                 // all this in one line

    bool has(Fault fault) const;
    bool has(Work work) const { return works.contains(work); }
    // In some runs, the service that is no pool has the pool's reruns, too.
    std::uint32_t plain_reruns() const { return pool.reruns < 3 ? pool.reruns : 0; }
    bool has_programs() const;
    bool has_mesh_file() const;
    bool corrupts_bytes() const { return has(Fault::corrupt) && !has_tls; }
    bool has_low_hop_limit() const { return options.hop_limit < router::Options().hop_limit; }
};

// Draws a plan with `least` to `most` machines. `kind` can fix the kind of its network, and `works` its
// workloads.
Plan draw_plan(base::Random& random, std::size_t least, std::size_t most,
               std::optional<Network::Kind> kind, const std::set<Work>& works);

// Adds topics to a third of the plans. It takes its own `random`, so nothing else of a seed changes.
void draw_topics(Plan& plan, base::Random& random);

services::Policy any_policy(base::Random& random);

}  // namespace jetway::sim
