// Timeline: when each fault of a run began and ended, and when each workload had something under
// way. Judge reads it to tell whether a fault explains a failure. It also counts how often each
// workload has met each fault.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <vector>

#include "sim/world/world.h"

namespace jetway::sim {

enum class Work : std::uint8_t {
    messages,        // bursts and large envelopes of clients without a session, under all policies
    flows,           // steady requests between two machines, which get a direct link if they can
    requests,        // this one and the next four come from programs with the client library
    hairpins,        // to an ordinary service or a pool
    pool_jobs,       // of up to 15 s, and sometimes of an hour
    events,          // to `@*` and `@**`
    streamed_calls,  // to an ordinary service or a pool
    byte_streams,    // between programs that check every byte
    servers,         // they register with a lease and fall ill, and callers connect to them
    applies,         // new versions of mesh.yml, and forged and replayed ones
    topics,          // publishers and subscribers; the last one, because it is drawn apart
};
inline constexpr std::array<std::string_view, 11> work_names = {
    "messages",       "flows",        "requests", "hairpins", "pool-jobs", "events",
    "streamed-calls", "byte-streams", "servers",  "applies",  "topics"};

enum class Fault : std::uint8_t {
    cut,           // a link fails, and its connections break
    half_open,     // a link carries nothing, and its connections stay open
    one_way,       // the same in one direction
    reset,         // a connection breaks, perhaps within a frame
    rebind,        // a NAT forgets its connections, and tells nobody
    offline,       // all links of a machine or a site carry nothing
    partition,     // all links between the parts of the mesh fail
    corrupt,       // bits change on their way
    crash,         // a router is killed, and sometimes comes back with a clock that went back
    power_loss,    // a machine ends with its programs, closes no connection, and comes back
    gone,          // the same, but the machine never comes back
    restart,       // a router, or every seed, stops without a hand-over, for any time
    restore,       // a router starts again with a damaged or an old copy of mesh.yml
    pause,         // a machine does nothing for a while, and then catches up
    overload,      // routers wait for a CPU after each turn
    slow,          // a service doesn't read for a while
    flap,          // a service detaches and attaches
    greedy,        // a program asks and attaches without a pause
    echo,          // two programs answer each other's answers
    twin,          // a second machine has the same name
    liar,          // a neighbour announces nonsense
    forger,        // two neighbours announce false catalogs of other machines
    upgrade,       // a router gets SIGTERM, and is back within 5 s
    drain,         // a machine is drained, perhaps restarted, and undrained
    worker_stop,   // a worker gets SIGTERM, and its successor starts within 3 s after its end
    direct_off,    // a machine turns direct links off and on
    slow_path,     // the path of a direct link gets slower than the route
    mtu_hole,      // a link passes small packets only
    worker_crash,  // every job kills a worker of the pool, which is then restarted
    worker_hang,   // its handlers don't return
    worker_error,  // it fails every job at once
    revocation,    // a rented machine is revoked, and never comes back
    fatal_input,   // a job kills each worker that gets it
};
inline constexpr std::array<std::string_view, 33> fault_names = {
    "cut",          "half-open",  "one-way",    "reset",      "rebind",       "offline",
    "partition",    "corrupt",    "crash",      "power-loss", "gone",         "restart",
    "restore",      "pause",      "overload",   "slow",       "flap",         "greedy",
    "echo",         "twin",       "liar",       "forger",     "upgrade",      "drain",
    "worker-stop",  "direct-off", "slow-path",  "mtu-hole",   "worker-crash", "worker-hang",
    "worker-error", "revocation", "fatal-input"};

// Each incident has one effect, which says how it may disturb calls.
enum class Effect : std::uint8_t {
    none,
    stall,          // bytes are late
    outage,         // there may be no route
    kill,           // the same, and the router of `host` loses what it has
    false_routes,   // calls can go anywhere
    service_fails,  // a client without a session at `host` is unhealthy or disconnected
    handover,       // the router of `host` restarts gracefully
    instance_left,  // `worker`, or else every instance at `host`, takes no new calls
    worker_broken,  // `worker` does no useful work
};

struct Incident {
    Fault fault{};
    Effect effect{};
    std::optional<HostId> host{};
    std::size_t worker = 0;            // see Instance
    std::vector<std::size_t> links{};  // of the topology
    base::Instant begin{};
    base::Instant end = base::never;
    base::Instant recovered = base::never;  // when the mesh had recovered from it
};

// For each fault and workload: during how many incidents the workload had something under way.
using Meetings = std::array<std::array<std::uint64_t, work_names.size()>, fault_names.size()>;

class Timeline {
public:
    // The incident begins now. The reference stays valid, so that its end can be set.
    Incident& add(Incident incident, base::Instant now);
    // The mesh has started, or has recovered from all incidents so far.
    void on_recovered(base::Instant now);
    void note_use(Work work, base::Instant from, base::Instant until);

    bool is_starting(base::Instant when) const { return when < started_; }
    // The incidents that were going on in this time, or from which the mesh had not yet recovered.
    std::vector<const Incident*> during(base::Instant from, base::Instant until) const;
    const std::deque<Incident>& incidents() const { return incidents_; }
    Meetings meetings() const;

private:
    struct Use {
        base::Instant from;
        base::Instant until;
    };

    std::deque<Incident> incidents_;
    std::array<std::vector<Use>, work_names.size()> uses_;
    base::Instant started_ = base::never;
};

}  // namespace jetway::sim
