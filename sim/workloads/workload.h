// Workload: programs that use a simulated mesh, and the checks of what they may expect.
// Stage: what the workloads and the faults of one run share.
#pragma once

#include <memory>
#include <vector>

#include "sim/checks/checker.h"
#include "sim/checks/judge.h"
#include "sim/world/service.h"

namespace jetway::sim {

struct Stage {
    const Plan& plan;
    World& world;
    Checker& checker;
    Timeline& timeline;
    Judge& judge;
    Ledger ledger{};                                   // of all `services`
    std::vector<std::unique_ptr<Service>> services{};  // the clients without a session
    std::uint64_t incarnation = 1'000'000;             // the last one that a router has got
    std::uint64_t protected_served = 0;                // calls that had to stay in tunnels
    std::uint64_t forbidden = 0;                       // calls that an access rule had to refuse

    const std::string& name(HostId host) const { return world.host(host).name; }
    // One of the plan's machines that is not gone for good.
    HostId any_host(base::Random& random) const;
    // A time from now until then.
    base::Instant any_time(base::Random& random, base::Instant until) const;
    void pass(base::Duration time) const { world.run_until(world.now() + time); }
    bool is_good() const { return judge.violation().empty() && checker.violation().empty(); }
    // Returns true while a thin link works off a long queue. No wait for an outcome ends meanwhile,
    // unless both `since` and the end of the last stream are too long ago.
    bool has_backlog(base::Instant since) const;
    // The service attaches within a moment.
    Service& add_service(HostId host, std::vector<std::string> names, bool answers);
    base::Instant pool_changed_at{};  // when a pool last got another policy
    base::Instant stream_ended_at{};

    // Starts the router, unless it runs or its machine is gone.
    void start(HostId host);
    void start(HostId host, std::uint64_t new_incarnation);
    // Call it when a call begins, and when a handler gets it.
    void note_call(std::string_view service, HostId caller);
    void note_served(std::string_view service, HostId caller, HostId provider);
    // Notes when the envelope of one of `services` was under way. If it has failed, completes
    // `failure` from the ledger, and passes it to the judge.
    void review_envelope(Work work, std::uint64_t number, bool wants_answer, Failure failure);
    // Envelopes that routers have taken back from links so far.
    std::uint64_t returned() const;
};

inline bool is_feed(const streams::Streams::View& stream) {
    return stream.label != nullptr && stream.label->owner == "topics";
}

// A time in which workloads begin new calls. It begins now.
struct Period {
    base::Instant until;
    bool is_calm = false;     // it has no faults, and a light load
    bool goes_quiet = false;  // minutes without traffic follow
};

class Workload {
public:
    virtual ~Workload() = default;

    virtual void begin(const Period& period) = 0;
    // Begins a few calls that show whether the mesh has healed.
    virtual void probe() {}
    // False while one of its programs has no connection to its router.
    virtual bool is_connected() const { return true; }
    // True while its programs are at work, so that more is sure to happen.
    virtual bool is_busy() const { return false; }
    // How many calls wait for an outcome.
    virtual std::size_t unfinished() const { return 0; }
    // Passes the calls that have failed or are still unfinished to the judge.
    virtual void review() {}
    // The last checks, in a mesh at rest. They may run the world.
    virtual void finish() {}
};

}  // namespace jetway::sim
