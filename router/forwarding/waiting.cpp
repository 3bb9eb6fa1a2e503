#include "router/forwarding/waiting.h"

#include "router/forwarding/parts.h"

namespace jetway::router {

void Waiting::wait_for_route(Transit& transit, base::Instant now) {
    if (transit.origin != Origin::router && has_job_tag(transit.body, transit.view)) {
        return of_.refuser.refuse(transit, Refusal::no_route, "JobKeeper sends it again", now);
    }
    if (transit.delivery.order != 0 && of_.delivery.lanes().park_for_successor(transit, now)) {
        return;
    }
    transit.lack = transit.lack == Lack::turn ? Lack::route : transit.lack;
    const RouteWait::Added added = of_.route_wait.add(transit, now);
    if (added == RouteWait::Added::waits && transit.arrived == now) {
        of_.backpressure.on_route_wait(transit, of_.route_wait.bytes(), now);
    } else if (added == RouteWait::Added::no_room) {
        of_.refuser.refuse(transit, Refusal::overloaded, "too many envelopes wait for a route",
                           now);
    } else if (added == RouteWait::Added::too_late && of_.clearance.parse(transit, now)) {
        of_.refuser.refuse(transit, Refusal::no_route, "no route was found in time", now);
    }
}

// If the destination will probably be back soon, keeps the envelope, and returns true.
bool Waiting::wait_for_return(Transit& transit, Refusal refusal, base::Instant now) {
    if (transit.delivery.report_to.kind == ReportTo::Kind::flow) {
        return false;  // its first router lets it wait
    }
    // No successor helps a message that a rule or a breaker keeps from an instance.
    const envelope::Address to = envelope::split_address(transit.view.destination);
    if (transit.delivery.order != 0 &&
        (refusal == Refusal::no_instance || refusal == Refusal::no_route) &&
        (!of_.availability.has_instance(to) || of_.availability.is_returning(to, now)) &&
        of_.delivery.lanes().park_for_successor(transit, now)) {
        return true;
    }
    // The outcome of a job waits here only for its own caller. A service may have other instances.
    const bool is_outcome = transit.job.role == JobRole::outcome;
    const bool is_expected =
        (!is_outcome || transit.view.destination.starts_with(envelope::client_prefix)) &&
        of_.route_wait.expects_destination(transit, refusal, now);
    if (is_expected) {
        wait_for_route(transit, now);
    }
    return is_expected;
}

// Refuses an envelope that has waited here for longer than its sender waits for the answer.
bool Waiting::somebody_waits(const Transit& transit, base::Instant now) {
    if (transit.view.sender_gave_up()) {
        of_.refuser.refuse(transit, Refusal::timeout, "its sender no longer waits for the answer",
                           now);
        return false;
    }
    return true;
}

void Waiting::give_up(Transit& transit, base::Instant now) {
    const std::string_view name = envelope::split_address(transit.view.destination).service;
    if (of_.availability.wait_of(name) > base::Duration{} && of_.availability.has_departed(name) &&
        !transit.is_copy_for_one_machine()) {
        of_.refuser.refuse(
            transit,
            transit.lack == Lack::route && !transit.delivery.was_released ? Refusal::no_route
                                                                          : Refusal::no_instance,
            "the service has no instance, and none has come while the call could `wait`", now,
            base::cause::waited_in_vain);
    } else if (transit.lack == Lack::instance) {
        of_.refuser.refuse(transit, Refusal::no_instance, "no instance could take it in time", now);
    } else {
        of_.refuser.refuse(
            transit, Refusal::no_route,
            transit.is_copy_for_one_machine()
                ? "a listener at " + std::string(transit.pin) + " was not back in time"
                : "no route was found in time",
            now);
    }
}

}  // namespace jetway::router
