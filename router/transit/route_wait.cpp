#include "router/transit/route_wait.h"

#include <algorithm>

#include "envelope/address.h"
#include "envelope/flow.h"
#include "router/transit/waiting_limit.h"

namespace jetway::router {

namespace {
constexpr base::Duration route_timeout_max = std::chrono::seconds(5);
}  // namespace

// A new route takes a request and an announcement, perhaps across the slowest link.
base::Duration RouteWait::route_timeout() const {
    base::Duration timeout = options_.gossip.request_timeout;
    if (!options_.gossip.is_request_timeout_fixed) {
        neighbours_.for_each([&timeout](const Neighbour& neighbour) {
            timeout = std::max(timeout, std::min(5 * neighbour.round_trip, route_timeout_max));
        });
    }
    return timeout;
}

RouteWait::Added RouteWait::add(Transit& transit, base::Instant now) {
    if (transit.expires == base::never) {
        transit.expires =
            availability_.of({{}, transit.pin}, {Waiter::Kind::route, now, route_timeout()}, now)
                .until;
    }
    if (transit.expires <= now) {
        return Added::too_late;
    }
    const std::size_t bytes_max =
        options_.terminal.queue + (transit.hold.has_had_room
                                       ? options_.terminal.held
                                       : options_.terminal.large_frame_room(transit.body.size()));
    const std::size_t limit = with_room_for_entries(bytes_max, queue_, options_.terminal);
    return queue_.add(transit, limit, now) ? Added::waits : Added::no_room;
}

void RouteWait::restore(const LeftEnvelope& envelope, base::Instant now) {
    Transit transit;
    transit.flags = envelope.flags & envelope::flag::possible_duplicate;
    transit.hops = options_.hop_limit;
    transit.body = base::as_bytes(envelope.body);
    transit.arrived = now;
    transit.expires = now + Availability::restart_timeout;
    transit.is_protected = envelope.is_protected;
    transit.job = {envelope.job, envelope.job != 0 ? JobRole::owned : JobRole::none};
    transit.delivery = envelope.delivery;
    if (envelope.job == 0 && transit.parse() == nullptr) {
        transit.sort = sort_of(transit.view, envelope.delivery.order != 0);
    }
    transit.has_left = envelope.job == 0;  // the previous router may have sent it
    queue_.add(transit, SIZE_MAX, now);
}

bool RouteWait::expects_destination(Transit& transit, Refusal refusal, base::Instant now) const {
    const envelope::Address to = envelope::split_address(transit.view.destination);
    // A notice about a job is the only envelope to a router that has `inReplyTo`.
    const bool is_about_job = to.service == "router" && !transit.view.in_reply_to.empty();
    // Only its first router keeps a message of a flow for long, and an error never waits that long.
    const bool obeys_wait =
        !envelope::has_flow_tag(transit.body) && !transit.view.source.starts_with("router@");
    Waiter waiter{.since = transit.arrived,
                  .pin = transit.pin,
                  .wait_ends_by = obeys_wait ? Availability::just_before_timeout(transit.view, now)
                                             : transit.arrived};
    if (transit.view.is_answer() && transit.origin != Origin::router) {
        waiter.kind = Waiter::Kind::answer;
        waiter.timeout = route_timeout();
    }
    const base::Instant until =
        availability_.of({is_about_job ? "" : to.service, to.machine}, waiter, now).until;
    if (until <= now || transit.dry() ||
        (refusal != Refusal::no_route && refusal != Refusal::no_instance &&
         refusal != Refusal::link_lost)) {
        return false;
    }
    transit.expires = until;
    return true;
}

}  // namespace jetway::router
