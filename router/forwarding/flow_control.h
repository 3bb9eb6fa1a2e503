// FlowControl: makes sure that a slow receiver slows down only its own senders (docs/protocol.md,
// "Flow control").
//
//   a queue grows above its high mark ──► its senders get a HOLD
//   it makes progress ──────────────────► they are allowed as many bytes
//   it falls below its low mark ────────► they get a RESUME
//
//   the next router sends a HOLD ───────► envelopes for that destination wait here, and their
//                                         senders get a HOLD
//   it allows some bytes ───────────────► as many go on, and their senders are allowed as many
//   it sends a RESUME ──────────────────► the envelopes go on, some at a time; after the last one,
//                                         their senders get a RESUME
//
// A queue is that of a link, that of a client's connection, or the backlog of one name in a client.
//
// A listener of events is *stalled* if its queue, or one on the way to it, makes no progress for
// `stall_timeout` while the other listeners wait. Nobody is held for it then, and it gets no copies
// until there is progress.
//
// Promises: waiting envelopes use no more memory than limits.held. A hold ends after
// limits.hold_timeout without progress, and envelopes that still wait then are refused.
// Left to others: HeldSenders tells the senders. Forwarder sends the envelopes that have waited, or
// refuses them.
#pragma once

#include <compare>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "router/connections/counters.h"
#include "router/forwarding/held_senders.h"
#include "router/forwarding/paths.h"
#include "router/forwarding/transmitter.h"
#include "router/table/route_table.h"

namespace jetway::router {

// The hold of a queue that another class keeps, such as that of a pool.
struct QueueHold {
    HoldReason reason = 0;
    base::Instant since = base::never;
    base::Instant renew_at{};
    bool is_nearly_full = false;

    bool is_on() const { return reason != 0; }
};

// A `service@machine` that the next router asked to hold.
struct HeldDestination {
    HoldReason reason = 0;
    LinkId by = 0;               // the link that asked
    base::Instant until{};       // envelopes that still wait then are refused
    bool ending = false;         // the hold is over, and the waiting envelopes are being sent
    base::Instant next_slice{};  // if `ending`: when the next of them are sent
    WaitingQueue waiting;
    std::int64_t allowance = 0;             // bytes that may go on in spite of the hold
    base::Instant stalls_at = base::never;  // if events wait, and the route is suspect by then
    bool is_stalled = false;
};

class FlowControl {
public:
    static constexpr std::size_t most_addresses = HeldSenders::addresses_max;
    // So many are held at the same time. A machine gets half of what the others have left.
    static constexpr std::size_t most_destinations = 8192;

    static constexpr base::Duration stall_timeout = std::chrono::seconds(3);

    // All of these must outlive this object.
    FlowControl(const terminal::Options& options, ConnectionTable& connections,
                const NeighbourTable& neighbours, const Paths& paths, Transmitter& transmitter,
                const Destinations& destinations, Counters& counters);

    // True if no queue is congested and no destination is held. This must be fast: it is called for
    // every envelope.
    bool empty() const { return services_.empty() && links_.empty() && held_.empty(); }

    // Call it when an envelope was queued for a service or a neighbour. If the queue is congested,
    // the envelope's sender gets a HOLD.
    void on_queued(const Connection& to, Transit& transit, base::Instant now) {
        // A HOLD names the service that the sender wrote. If that isn't this one, it may be quick.
        if (transmitter_.congested(to) && !transit.redirected && !is_stalled(to.terminal.id())) {
            hold_sender(transit, reason_of(services_, {to.terminal.id(), {}}, now), now);
        }
    }
    void on_queued(const Neighbour& to, Transit& transit, base::Instant now) {
        if (transmitter_.must_hold(to, transit)) {
            hold_for_link(to, transit, now);
        }
    }
    // The same for the backlog of a name.
    void on_backlog_grown(const Connection& to, const std::string& name, Transit& transit,
                          base::Instant now);

    // Call it after that for a copy of `service@*`.
    void on_event_queued(const Connection& to, const ServiceEntry& service, base::Instant now);
    bool is_stalled(TerminalId client, const std::string& name = {}) const;
    // True if the envelope is an event, and its way to a listener on another machine is stalled.
    bool is_stalled(const Neighbour& next, Transit& transit);

    // Call these when an envelope has begun to wait for a route, and when fewer may wait. `bytes`
    // is what waits now.
    void on_route_wait(Transit& transit, std::size_t bytes, base::Instant now);
    void on_route_wait_shorter(std::size_t bytes, base::Instant now);

    // Sends a HOLD to the envelope's sender, which lasts until end_hold(). The queue's owner calls
    // renew_hold() at `renew_at`.
    void hold_for(QueueHold& hold, Transit& transit, base::Instant now);
    void renew_hold(QueueHold& hold, base::Instant now);
    void end_hold(QueueHold& hold, base::Instant now);
    bool has_queue_holds() const { return !queue_reasons_.empty(); }

    // Call it before an envelope is sent to another machine. If its destination is held, the
    // envelope is kept here.
    enum class Keeping { not_held, waits, no_room, malformed };
    Keeping keep(Transit& transit, base::Instant now);
    // Call it if the link's queue is full. Returns true if the envelope waits here for room. Only those
    // do that no HOLD could have stopped: large ones, and those that have waited for a route.
    bool keep_for_link(Transit& transit, const Neighbour& link, base::Instant now);

    // Handle a HOLD or a RESUME from a neighbour.
    void on_hold(const Neighbour& by, std::string_view destination, base::Instant now,
                 std::uint32_t allowance = 0);
    void on_resume(const Neighbour& by, std::string_view destination, base::Instant now);
    // Sends a HOLD for all destinations, because this router stops.
    void hold_all(TerminalId client, base::Instant now) {
        senders_.send({.service = client}, envelope::Kind::hold, "*", now);
    }
    // Call it when a new connection carries the link. Both sides repeat the HOLDs that still apply.
    void on_link_resumed(const Neighbour& neighbour, base::Instant now);
    // Call it when the sender is gone.
    void forget(Sender sender) { senders_.forget(sender); }
    // Call it when the route table has changed.
    void on_table_changed(base::Instant now);
    // Removes the envelopes whose machine has no route.
    std::deque<WaitingQueue::Entry> take_unreachable();
    // This router stops. What still waits goes on, into the headroom of the next queue.
    void stop() { is_stopping_ = true; }

    // Call it at the end of every turn. It ends the holds that are over, and calls `go_on` for each
    // envelope that has waited. If `too_late` is true, the envelope must be refused.
    using GoOn = std::function<void(Transit& transit, bool too_late)>;
    void turn(base::Instant now, const GoOn& go_on);
    base::Instant next_deadline() const;
    // For a router that stops: removes envelopes that wait for held destinations.
    std::deque<WaitingQueue::Entry> take_if(const WaitingQueue::Filter& is_wanted);

    using Pause = HeldSenders::Pause;
    std::vector<Pause> take_pauses() { return senders_.take_pauses(); }
    bool has_pauses() const { return senders_.has_pauses(); }
    bool paused(TerminalId service) const { return senders_.is_paused(service); }

    // True if the client's connection is congested, or its backlog for this name.
    bool congested(TerminalId client, const std::string& name = {}) const {
        return !services_.empty() &&
               (services_.contains({client, {}}) || services_.contains({client, name}));
    }
    bool has_congested_queue(TerminalId client) const {
        const auto first = services_.lower_bound({client, {}});
        return first != services_.end() && first->first.first == client;
    }
    // The congested queues, and since when they are congested. A queue keeps its level while its
    // senders keep pace, so that time begins anew whenever it has passed on a low mark of bytes.
    std::vector<std::pair<TerminalId, base::Instant>> congested_services() const {
        return list(services_);
    }
    std::vector<std::pair<LinkId, base::Instant>> congested_links() const { return list(links_); }

    const HeldDestination* held(std::string_view machine, std::string_view service) const {
        return const_cast<FlowControl*>(this)->find_held(machine, service);
    }
    // True if envelopes for that machine wait here.
    bool keeps_for(std::string_view machine) const;
    // True if nothing for the service should be sent to that machine now.
    bool held_at(const MachineEntry& machine, const ServiceEntry& service) const;
    // Calls visit(machine, service, held) for each held destination.
    template <typename Visit>
    void for_each_held(Visit&& visit) const {
        for (const auto& [machine, services] : held_) {
            for (const auto& [service, held] : services) {
                visit(machine, service, held);
            }
        }
    }
    std::size_t destinations() const;   // number of held destinations
    std::size_t waiting() const;        // number of envelopes that wait for them
    std::size_t waiting_bytes() const;  // the size of these envelopes
    std::size_t sent_holds() const { return senders_.size(); }

private:
    struct Congestion {
        HoldReason reason = 0;
        base::Instant since{};
        base::Instant renewed{};         // limits.hold_timeout counts from here
        base::Instant repeated{};        // the HOLDs to routers
        base::Instant stalls_at = base::never;  // of a listener that others wait for
        std::uint64_t progress = 0;             // at the last review
        std::uint64_t drained = 0;              // the same
        std::size_t room = 0;                   // that the senders have not been allowed yet
        std::uint64_t passed_since = 0;
        base::Instant allow_at{};
        bool is_stalled = false;
    };
    // A link, a client's connection, or a client with a name.
    using QueueId = std::pair<std::uint32_t, std::string>;
    using Congestions = std::map<QueueId, Congestion>;
    struct QueueState {
        bool is_short = true;
        std::uint64_t progress = 0;  // changes with any sign of work
        std::uint64_t drained = 0;   // bytes that have ever left it
        bool must_shrink = true;     // so its senders get only a part of the room
        bool has_headroom = false;   // a client's queue can take the burst that follows a RESUME
    };

    QueueState state_of(const Congestions& among, const QueueId& id) const;
    HoldReason reason_of(Congestions& among, const QueueId& id, base::Instant now);
    static std::vector<std::pair<std::uint32_t, base::Instant>> list(const Congestions& among);
    void review(Congestions& among, base::Instant now);
    void on_progress(Congestion& congestion, const QueueState& state, base::Instant now);
    void hold_for_link(const Neighbour& to, Transit& transit, base::Instant now);
    bool delays_other_listeners(Transit& transit, LinkId link) const;
    HeldDestination* find_held(std::string_view machine, std::string_view service);
    bool has_used_its_bytes(std::string_view machine) const;
    base::Instant due_at(const HeldDestination& held) const;
    void review_route(const std::string& machine, HeldDestination& held, base::Instant now);
    std::deque<WaitingQueue::Entry> take_allowed(HeldDestination& held, base::Instant now);
    void release(const std::string& machine, const std::string& service, base::Instant now,
                 const GoOn& go_on);
    bool held_everywhere(const std::string& service) const;

    void hold_sender(Transit& transit, HoldReason reason, base::Instant now,
                     HeldSenders::Tolerance tolerance = HeldSenders::Tolerance::none);
    void end_reason(HoldReason reason, base::Instant now);

    const terminal::Options& options_;
    ConnectionTable& connections_;
    const NeighbourTable& neighbours_;
    const Paths& paths_;
    Transmitter& transmitter_;
    const Destinations& destinations_;
    HeldSenders senders_;
    HoldReason last_reason_ = 0;
    HoldReason route_reason_ = 0;  // while many envelopes wait for a route
    std::set<HoldReason> queue_reasons_;
    Congestions services_;
    Congestions links_;
    std::map<std::string, std::map<std::string, HeldDestination, std::less<>>, std::less<>> held_;
    bool is_stopping_ = false;
    bool changed_ = false;  // a hold has ended, or the route table has changed
};

}  // namespace jetway::router
