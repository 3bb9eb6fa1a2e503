// HeldDestinations: keeps the envelopes for each `service@machine` that the next router has asked to
// hold (docs/protocol.md, "Flow control").
//
//   the next router sends a HOLD ───────► envelopes for that destination wait here, and their
//                                         senders get a HOLD
//   it allows some bytes ───────────────► as many go on, and their senders are allowed as many
//   it sends a RESUME ──────────────────► the envelopes go on, some at a time; after the last one,
//                                         their senders get a RESUME
//
// Promises: waiting envelopes use no more memory than limits.held. A hold ends after
// limits.hold_timeout without progress, and envelopes that still wait then are refused.
// Left to others: HeldSenders tells the senders. Forwarder sends the envelopes that have waited, or
// refuses them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "router/backpressure/held_senders.h"
#include "router/table/route_table.h"
#include "router/transit/paths.h"
#include "router/transit/transmitter.h"

namespace jetway::router {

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

class HeldDestinations {
public:
    // So many are held at the same time. A machine gets half of what the others have left.
    static constexpr std::size_t most_destinations = 8192;

    HeldDestinations(const BackpressureParts& parts, HeldSenders& senders)
        : of_(parts), senders_(senders) {}

    // Call it before an envelope is sent to another machine. If its destination is held, the
    // envelope is kept here.
    enum class Keeping : std::uint8_t { not_held, waits, no_room, malformed };
    Keeping keep(Transit& transit, base::Instant now);
    // Call it if the link's queue is full. Returns true if the envelope waits here for room. Only those
    // do that no HOLD could have stopped: large ones, and those that have waited for a route.
    bool keep_for_link(Transit& transit, const Neighbour& link, base::Instant now);

    // Handle a HOLD or a RESUME from a neighbour.
    void on_hold(const Neighbour& by, std::string_view destination, base::Instant now,
                 std::uint32_t allowance = 0);
    void on_resume(const Neighbour& by, std::string_view destination, base::Instant now);
    // Removes the envelopes whose machine has no route.
    std::deque<WaitingQueue::Entry> take_unreachable();
    // This router stops. What still waits goes on, into the headroom of the next queue.
    void stop() { is_stopping_ = true; }
    // For a router that stops: removes envelopes that wait for held destinations.
    std::deque<WaitingQueue::Entry> take_if(const WaitingQueue::Filter& is_wanted);
    // True if the envelope is an event, and its held destination is a stalled listener.
    bool is_stalled(Transit& transit);

    // Backpressure passes these calls on.
    void on_link_resumed(const Neighbour& neighbour, base::Instant now);
    void on_table_changed(base::Instant now);
    using GoOn = std::function<void(Transit& transit, bool too_late)>;
    void turn(base::Instant now, const GoOn& go_on);
    base::Instant next_deadline() const;

    bool empty() const { return held_.empty(); }
    const HeldDestination* find(std::string_view machine, std::string_view service) const {
        return const_cast<HeldDestinations*>(this)->find_held(machine, service);
    }
    // True if envelopes for that machine wait here.
    bool keeps_for(std::string_view machine) const;
    // Calls visit(machine, service, held) for each held destination.
    template <typename Visit>
    void for_each(const Visit& visit) const {
        for (const auto& [machine, services] : held_) {
            for (const auto& [service, held] : services) {
                visit(machine, service, held);
            }
        }
    }
    std::size_t size() const;           // number of held destinations
    std::size_t waiting() const;        // number of envelopes that wait for them
    std::size_t waiting_bytes() const;  // the size of these envelopes

private:
    HeldDestination* find_held(std::string_view machine, std::string_view service);
    bool has_used_its_bytes(std::string_view machine) const;
    base::Instant due_at(const HeldDestination& held) const;
    void review_route(const std::string& machine, HeldDestination& held, base::Instant now);
    std::deque<WaitingQueue::Entry> take_allowed(HeldDestination& held, base::Instant now);
    void release(const std::string& machine, const std::string& service, base::Instant now,
                 const GoOn& go_on);

    BackpressureParts of_;
    HeldSenders& senders_;
    std::map<std::string, std::map<std::string, HeldDestination, std::less<>>, std::less<>> held_;
    bool is_stopping_ = false;
};

}  // namespace jetway::router
