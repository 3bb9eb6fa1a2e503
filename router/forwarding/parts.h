// ForwardingParts: the state that the classes of this folder share. Forwarding derives from it.
#pragma once

#include "router/backpressure/backlogs.h"
#include "router/delivery/delivery.h"
#include "router/forwarding/clearance.h"
#include "router/forwarding/job_outbox.h"
#include "router/forwarding/own_services.h"
#include "router/forwarding/waiting.h"
#include "router/guards/address_check.h"
#include "router/guards/answer_watch.h"
#include "router/guards/confinement.h"
#include "router/refusals/refuser.h"
#include "router/transit/route_wait.h"

namespace jetway::router {

// The forwarding borrows these parts from Router. `calls` may be constructed later.
struct RouterParts {
    const Options& options;
    ConnectionTable& connections;
    NeighbourTable& neighbours;
    const RouteTable& routes;
    Paths& paths;
    Calls& calls;
    const Availability& availability;
    const services::Attachments& attachments;
};

struct ForwardingParts : RouterParts {
    // The parts below send through these two.
    Calls::Outlet& outlet;
    DeliveryOutlet& delivery_outlet;
    OwnServices::OnRequest on_request;
    Refuser::IsReachable is_reachable;

    Counters counters{};
    Passage passage{};
    Destinations destinations{routes};
    Transmitter transmitter{options.terminal, connections, destinations};
    Backpressure backpressure{
        {options.terminal, connections, neighbours, paths, transmitter, destinations, counters}};
    RouteWait route_wait{options, neighbours, availability};
    JobOutbox outbox{options.terminal, neighbours, backpressure};
    base::Instant report_carried_at = base::never;  // see JobCarrier
    AnswerWatch answer_watch{};
    AddressCheck addresses{options, routes};
    AccessCheck access{options, connections};
    Confinement confinement{options};
    Refuser refuser{{options, connections, access, calls, availability.machines(), counters,
                     delivery, outlet, std::move(is_reachable)}};
    Backlogs backlogs{options.terminal, connections};
    Discards discards{options, counters, refuser.record().log(), routes, calls.meters(), outlet};
    Delivery delivery{{options, connections, destinations, availability, calls.log(),
                       calls.meters(), counters, delivery_outlet},
                      discards};
    OwnServices own_services{*this};
    Clearance clearance{*this};
    Waiting waits{*this};

    const RouteTable& table() const { return routes; }
    Decider decider(const envelope::EnvelopeView& envelope, base::Instant now) const {
        return {routes, connections, backpressure, &envelope, now};
    }
    Destination find(Transit& transit) {
        Destination to = destinations.find(transit.view.destination);
        transit.redirected =
            !transit.view.headers.empty() && destinations.apply_rules(to, transit.view.headers);
        return to;
    }
    // Counts how long an envelope was here, if `go_on` sends, delivers or refuses it.
    template <typename GoOn>
    void end_wait(base::Instant arrived, base::Instant now, const GoOn& go_on) {
        const std::uint64_t done = counters.done();
        go_on();
        passage.count_waited(now - arrived, counters.done() - done);
    }
};

}  // namespace jetway::router
