// Availability: says whether a destination is usable, awaited until some time, or gone, and why. Every
// envelope, stream and job that waits for a destination asks here, and nothing else combines these
// times. The table "How long a call waits" in docs/protocol.md is its test.
//
// It draws on Reachability for the state of each machine, and on Returning for the destinations that
// a restart or a change of links has taken away for a moment.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "envelope/envelope.h"
#include "router/connections/options.h"
#include "router/table/returning.h"

namespace jetway::router {

// The call that waits for a destination.
struct Waiter {
    enum class Kind : std::uint8_t {
        route,     // an envelope whose machine has an alternative route that isn't confirmed yet
        envelope,  // one that would be refused now
        answer,    // the same, for an answer at its first router
        stream,    // a new connection
        tunnel,    // it lasts only through a restart
        new_job,
        queued_job,
        running_job,  // for the router at its other end
        unowned_job,  // the same, if that router sends no notes
    };

    Kind kind = Kind::envelope;
    // When an envelope arrived, a queued job's pool lost its last worker, or the other router last
    // spoke of a running job.
    base::Instant since{};
    // How long an envelope's route may take, or the longest outage that a job survives.
    base::Duration timeout{};
    base::Instant excused_at =
        base::Instant::min();    // when something else last explained the silence
    base::Instant queued_at{};   // for a queued job
    base::Duration pool_wait{};  // the `wait` of its pool
    std::string_view pin{};      // the machine that a copy of `service@*` is for
    // The `wait` of an envelope's service, or that of the mesh for a job, ends then at the latest.
    base::Instant wait_ends_by = base::never;
};

// The policy of a pool, also if no machine lists it any more, or nullptr for any other service.
// `name` is a service or `?capability`.
const services::Policy* pool_policy(const RouteTable& table, const Reachability& machines,
                                    std::string_view name);

class Availability {
public:
    static constexpr base::Duration restart_timeout = Returning::patience;
    // A pool's only worker has 5 s to come back, and another second to attach.
    static constexpr base::Duration worker_timeout = std::chrono::seconds(6);
    // After an outage, the routes to different machines return within this time of each other.
    static constexpr base::Duration reunion_timeout = std::chrono::seconds(5);

    // A flow outlasts an outage of this length, or of its service's `wait`.
    static constexpr base::Duration flow_outage = std::chrono::minutes(2);

    enum class State : std::uint8_t { usable, awaited, gone };
    enum class Reason : std::uint8_t {
        none,
        route_search,
        restart,  // of a router, or a change of links
        outage,
        worker_restart,  // also if its machine is back, and its programs are not yet
        pool_wait,
        congestion,
        stopped,
        revoked,
    };
    struct Verdict {
        State state = State::gone;
        base::Instant until = base::Instant::min();  // then it is gone, unless there is news
        Reason reason = Reason::none;

        bool is_gone() const { return state == State::gone; }
    };

    // Both must outlive this object.
    Availability(const Options& options, const RouteTable& table)
        : options_(options), table_(table) {}

    // A new envelope or job asks only when it has found no instance.
    Verdict of(const envelope::Address& destination, const Waiter& waiter, base::Instant now) const;
    // The same for an envelope that arrives now.
    bool awaits(const envelope::Address& destination, base::Instant now) const {
        return !of(destination, {.since = now}, now).is_gone();
    }
    // The same, but only if a restart or a change of links is the reason.
    bool is_returning(const envelope::Address& destination, base::Instant now) const {
        return !of(destination, {.since = now, .wait_ends_by = now}, now).is_gone();
    }
    // When a call must stop waiting, so that its caller gets the cause instead of its own timeout.
    static base::Instant just_before_timeout(const envelope::EnvelopeView& call,
                                             base::Instant now) {
        const std::uint32_t early_ms = std::min<std::uint32_t>(call.timeout_ms / 2, 200);
        return call.timeout_at == 0 ? base::never
                                    : now + std::chrono::milliseconds(call.timeout_ms - early_ms);
    }
    // How long calls wait while this service has no instance. It is zero for an unknown name.
    base::Duration wait_of(std::string_view service) const;
    base::Duration flow_outage_of(std::string_view address) const {
        return std::max(flow_outage, wait_of(envelope::split_address(address).service));
    }
    std::uint32_t reruns_of(std::string_view service) const;
    base::Duration mesh_wait() const;  // for a service whose policy has none
    // True if an instance is up at that address, on a machine that has a route.
    bool has_instance(const envelope::Address& to) const;
    // True if the service is known, and none of its instances is up.
    bool has_departed(std::string_view service) const;
    bool is_restarting(std::string_view machine, base::Instant now) const {
        return of({{}, machine}, {Waiter::Kind::tunnel}, now).until > now;
    }
    // True if a machine lists the service of this address, or did so lately.
    bool has_heard_of(std::string_view address) const;
    bool is_reachable(std::string_view machine) const;
    const services::Policy* pool_policy(std::string_view name) const {
        return router::pool_policy(table_, machines(), name);
    }
    // The pool's `lost_after`, and the time that links and routes need after such an outage.
    base::Duration loss_timeout(const services::Policy* policy) const;

    // Call it before the route table has the change. `round_trip` is the longest on the way there.
    void on_machine_changed(const std::string& machine,
                            const std::optional<gossip::Gossip::MachineView>& view,
                            const std::function<base::Duration()>& round_trip, base::Instant now);
    // This router stops, so nothing waits any more.
    void stop();
    // No next router takes over the envelopes that have come here for an instance, so they stop waiting.
    void announce_stop() { has_announced_stop_ = true; }

    Reachability& machines() { return returning_.machines(); }
    const Reachability& machines() const { return returning_.machines(); }
    Returning& returning() { return returning_; }
    const Returning& returning() const { return returning_; }

private:
    bool awaits_instance(const envelope::Address& to) const;
    Verdict for_envelope(const envelope::Address& to, const Waiter& waiter) const;
    Verdict for_pool(const envelope::Address& pool, const Waiter& job) const;
    Verdict for_running_job(std::string_view machine, const Waiter& job) const;

    const Options& options_;
    const RouteTable& table_;
    Returning returning_;
    base::Duration issuers_wait_ = Options::usual_wait;  // the last one heard
    bool has_announced_stop_ = false;
    bool is_stopped_ = false;
};

}  // namespace jetway::router
