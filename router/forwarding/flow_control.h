// FlowControl: makes sure that a slow receiver slows down only its own senders (docs/protocol.md,
// "Flow control").
//
//   a queue grows above its high mark ──► its senders get a HOLD
//   it falls below its low mark ────────► they get a RESUME
//
//   the next router sends a HOLD ───────► envelopes for that destination wait here, and their
//                                         senders get a HOLD
//   it sends a RESUME ──────────────────► the envelopes go on, some at a time; after the last one,
//                                         their senders get a RESUME
//
// A listener of events is *stalled* if it makes no progress for `stall_timeout` while the other
// listeners wait for it. Nobody is held for it then, and it gets no copies until it makes progress.
//
// Promises: a sender gets one HOLD for each address, and one RESUME when all reasons for the HOLD
// are gone. Waiting envelopes use no more memory than limits.held. A hold ends after
// limits.hold_timeout, and envelopes that still wait then are refused.
// Left to Forwarder: sending the envelopes that have waited, and refusing them.
#pragma once

#include <compare>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "router/connections/counters.h"
#include "router/forwarding/paths.h"
#include "router/forwarding/transmitter.h"
#include "router/table/route_table.h"

namespace jetway::router {

// A sender is a service's connection or a neighbour's link. The other member is 0.
struct Sender {
    TerminalId service = 0;
    LinkId link = 0;

    friend auto operator<=>(const Sender&, const Sender&) = default;
};

// The number of a reason to hold: one congested queue, or one held destination.
using HoldReason = std::uint64_t;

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
};

class FlowControl {
public:
    static constexpr std::size_t most_addresses = 4096;     // for which one sender has a HOLD
    static constexpr std::size_t most_destinations = 4096;  // that are held at the same time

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
            hold_sender(transit, reason_of(services_, to.terminal.id(), now), now);
        }
    }
    void on_queued(const Neighbour& to, Transit& transit, base::Instant now) {
        if (transmitter_.must_hold(to, transit)) {
            hold_sender(transit, reason_of(links_, to.id, now), now);
        }
    }

    // Call it after that for a copy of `service@*`.
    void on_event_queued(const Connection& to, const ServiceEntry& service, base::Instant now);
    bool is_stalled(TerminalId service) const {
        const auto found = services_.find(service);
        return found != services_.end() && found->second.is_stalled;
    }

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

    // Handle a HOLD or a RESUME from a neighbour.
    void on_hold(const Neighbour& by, std::string_view destination, base::Instant now);
    void on_resume(const Neighbour& by, std::string_view destination, base::Instant now);
    // Sends a HOLD for all destinations, because this router stops.
    void hold_all(TerminalId client, base::Instant now) {
        send({.service = client}, envelope::Kind::hold, "*", now);
    }
    // Call it when a new connection carries the link. Both sides repeat the HOLDs that still apply.
    void on_link_resumed(const Neighbour& neighbour, base::Instant now);
    // Call it when the sender is gone.
    void forget(Sender sender) { sent_holds_.erase(sender); }
    // Call it when the route table has changed.
    void on_table_changed(base::Instant now);

    // Call it at the end of every turn. It ends the holds that are over, and calls `go_on` for each
    // envelope that has waited. If `too_late` is true, the envelope must be refused.
    using GoOn = std::function<void(Transit& transit, bool too_late)>;
    void turn(base::Instant now, const GoOn& go_on);
    base::Instant next_deadline() const;
    // For a router that stops: removes envelopes that wait for held destinations.
    std::deque<WaitingQueue::Entry> take_if(const WaitingQueue::Filter& is_wanted);

    // Tells the daemon to stop reading from a service, or to read from it again.
    struct Pause {
        TerminalId service = 0;
        bool pause = false;
    };
    std::vector<Pause> take_pauses() { return std::exchange(pauses_, {}); }
    bool has_pauses() const { return !pauses_.empty(); }
    bool paused(TerminalId service) const;

    bool congested(TerminalId service) const { return services_.contains(service); }
    // The congested queues, and since when they are congested.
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
    std::size_t sent_holds() const;     // HOLDs that were sent and not yet followed by a RESUME

private:
    struct Congestion {
        HoldReason reason = 0;
        base::Instant since{};
        base::Instant renewed{};         // limits.hold_timeout counts from here
        std::uint64_t acknowledged = 0;  // by the link at that time
        base::Instant stalls_at = base::never;  // of a listener that others wait for
        std::uint64_t progress = 0;             // when that was set
        bool is_stalled = false;
    };
    using Congestions = std::map<std::uint32_t, Congestion>;  // by terminal or link
    struct SentHolds {
        std::map<std::string, std::set<HoldReason>> addresses;
        std::size_t bytes = 0;  // how much the service has sent in spite of the HOLDs
        std::size_t frames = 0;
        bool paused = false;    // the service isn't read, because it ignores the HOLDs
    };
    using HoldList = std::vector<std::pair<Sender, std::string>>;

    HoldReason reason_of(Congestions& among, std::uint32_t id, base::Instant now);
    static std::vector<std::pair<std::uint32_t, base::Instant>> list(const Congestions& among);
    void end_congestion(Congestions& among, std::uint32_t id, base::Instant now);
    bool review_listener(Congestion& congestion, const Connection& listener, base::Instant now);
    HeldDestination* find_held(std::string_view machine, std::string_view service);
    void release(const std::string& machine, const std::string& service, base::Instant now,
                 const GoOn& go_on);
    bool held_everywhere(const std::string& service) const;

    void hold_sender(Transit& transit, HoldReason reason, base::Instant now, bool has_room = false);
    void renew(Congestion& congestion, const Neighbour& link, base::Instant now);
    void repeat_holds(HoldReason reason, base::Instant now);
    void end_reason(HoldReason reason, base::Instant now);
    void resume(const HoldList& holds, base::Instant now);
    void send(Sender to, envelope::Kind kind, std::string_view address, base::Instant now);

    const terminal::Options& options_;
    ConnectionTable& connections_;
    const NeighbourTable& neighbours_;
    const Paths& paths_;
    Transmitter& transmitter_;
    const Destinations& destinations_;
    Counters& counters_;
    HoldReason last_reason_ = 0;
    HoldReason route_reason_ = 0;  // while many envelopes wait for a route
    std::set<HoldReason> queue_reasons_;
    Congestions services_;
    Congestions links_;
    std::map<std::string, std::map<std::string, HeldDestination, std::less<>>, std::less<>> held_;
    std::map<Sender, SentHolds> sent_holds_;
    std::vector<Pause> pauses_;
    bool changed_ = false;  // a hold has ended, or the route table has changed
};

}  // namespace jetway::router
