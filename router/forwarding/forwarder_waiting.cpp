// The part of Forwarder for envelopes that wait: for a route, for a destination that will return, or
// for a held one.
#include <algorithm>

#include "envelope/address.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

using envelope::Address;

namespace {

// Binding such a copy of `service@*` again would send the envelope to every machine again.
bool is_copy_for_one_machine(const Transit& transit) {
    const Address to = envelope::split_address(transit.view.destination);
    return to.everywhere() && !transit.pin.empty() && transit.pin != to.machine;
}

}  // namespace

// A new route takes a request and an announcement, perhaps across the slowest link.
base::Duration Forwarder::route_timeout() const {
    base::Duration timeout = options_.gossip.request_timeout;
    if (!options_.gossip.is_request_timeout_fixed) {
        neighbours_.for_each([&timeout](const Neighbour& neighbour) {
            timeout = std::max(timeout, std::min(5 * neighbour.round_trip, Returning::patience));
        });
    }
    return timeout;
}

void Forwarder::wait_for_route(Transit& transit, base::Instant now) {
    if (transit.expires == base::never) {
        transit.expires = now + route_timeout();
    }
    if (transit.expires <= now) {
        if (parse(transit, now)) {
            refuse(transit, Refusal::no_route, "no route was found in time", now);
        }
    } else if (!waiting_.add(transit, options_.terminal.queue, now)) {
        refuse(transit, Refusal::overloaded, "too many envelopes wait for a route", now);
    }
}

// If the destination will probably be back soon, keeps the envelope, and returns true.
bool Forwarder::wait_for_return(Transit& transit, Refusal refusal, base::Instant now) {
    const Address to = envelope::split_address(transit.view.destination);
    base::Instant until = std::min(returning_.until(to), transit.arrived + 2 * Returning::patience);
    // When a link comes up, a request can arrive before the route back to its caller.
    const MachineEntry* machine = destinations_.table().machine(to.machine);
    if (transit.view.is_answer() && transit.origin != Origin::router && !to.machine.empty() &&
        !to.everywhere() && (machine == nullptr || !machine->reachable())) {
        until = std::max(until, transit.arrived + route_timeout());
    }
    if (until <= now || transit.dry() ||
        (refusal != Refusal::no_route && refusal != Refusal::no_instance)) {
        return false;
    }
    transit.expires = until;
    wait_for_route(transit, now);
    return true;
}

// Refuses an envelope that has waited here for longer than its sender waits for the answer.
bool Forwarder::somebody_waits(const Transit& transit, base::Instant now) {
    if (transit.view.sender_gave_up()) {
        refuse(transit, Refusal::timeout, "its sender no longer waits for the answer", now);
        return false;
    }
    return true;
}

void Forwarder::on_table_changed(base::Instant now) {
    destinations_.forget();
    flow_.on_table_changed(now);
    pools_.on_table_changed();
    for (WaitingQueue::Entry& entry : waiting_.take_all()) {
        Transit& transit = entry.ready(now);
        const std::uint64_t done = counters_.done();
        if (parse(transit, now) && somebody_waits(transit, now)) {
            if (transit.origin == Origin::router || is_copy_for_one_machine(transit)) {
                from_router(transit, now);
            } else {
                bind(transit, now);
            }
        }
        count_waited(transit, done, now);
    }
}

void Forwarder::on_deadline(base::Instant now) {
    for (const InFlight::Expired& one : in_flight_.on_deadline(now)) {
        const envelope::ErrorFields error{
            .code = std::string(refusal_code(Refusal::timeout)),
            .message = "no answer within the `timeout` of the service's policy",
            .at = options_.machine,
            .destination = one.service};
        originate({.source = {},
                   .destination = one.answer_to,
                   .reply_to = {},
                   .id = {},
                   .in_reply_to = one.id,
                   .headers = {},
                   .error = &error,
                   .data = {}},
                  0, now);
    }
    for (WaitingQueue::Entry& entry : waiting_.take_expired(now)) {
        Transit& transit = entry.ready(now);
        const std::uint64_t done = counters_.done();
        if (parse(transit, now)) {
            refuse(transit, Refusal::no_route, "no route was found in time", now);
        }
        count_waited(transit, done, now);
    }
}

void Forwarder::flow_turn(base::Instant now) {
    if (flow_.empty()) {
        return;
    }
    flow_.turn(now, [this, now](Transit& transit, bool too_late) {
        const std::uint64_t done = counters_.done();
        if (!too_late && somebody_waits(transit, now)) {
            follow_pin(transit, Refusal::no_route, "the machine can't be reached", now);
        } else if (too_late && parse(transit, now)) {
            refuse(transit, Refusal::timeout, "its destination was held for too long", now);
        }
        count_waited(transit, done, now);
    });
}

// Counts the time that an envelope has waited, unless it still waits.
void Forwarder::count_waited(const Transit& transit, std::uint64_t done_before, base::Instant now) {
    const std::uint64_t done = counters_.done() - done_before;  // with a refusal's error envelope
    passage_.waiting.add(static_cast<std::uint64_t>(std::max<std::int64_t>(
                             0, base::to_microseconds(now - transit.arrived))),
                         done > 0 ? 1 : 0);
    passage_.late += done;
}

}  // namespace jetway::router
