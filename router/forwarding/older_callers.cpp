#include "router/forwarding/older_callers.h"

#include "envelope/digest.h"
#include "router/forwarding/binder.h"

namespace jetway::router {

void OlderCallers::bind_again(Transit& transit, base::Instant now) {
    if (transit.hops <= 1) {
        of_.refuser.refuse(transit, Refusal::hop_limit, "the hop limit is used up", now);
    } else if (of_.clearance.parse(transit, now) &&
               of_.clearance.pass(transit, of_.addresses.check_answer_address(transit), now)) {
        --transit.hops;
        transit.origin = Origin::self;  // this is its first router now
        const Destination to = of_.find(transit);
        binder_.carry_out(
            transit, to,
            of_.decider(transit.view, now).among_machines(to, transit.view.destination, false, 0),
            now);
    }
}

bool OlderCallers::find_instance(Transit& transit, const Destination& to, base::Instant now) {
    // Other routers don't see our breakers. If theirs are open, too, they send the envelope back.
    // So stop early enough for the caller to learn that reason, and not `hop-limit`.
    const bool has_instance = to.service != nullptr && !to.service->here.empty();
    const int hops_reserved = has_instance ? std::max(1, of_.options.hop_limit / 2) : 1;
    const bool can_give_back = transit.is_returnable &&
                               now < transit.arrived + Availability::restart_timeout &&
                               transit.view.id.size() <= InFlight::longest_id && !transit.dry();
    const bool may_rebind = (transit.reroutable() || can_give_back) && transit.hops > hops_reserved;
    const Decision decision =
        of_.decider(transit.view, now).here(to, transit.view.destination, may_rebind, 0);
    if (decision.bound && transit.trust == Trust::tunnel) {  // only its sender can vouch for it
        give_back(transit, now);
    } else if (decision.bound) {
        --transit.hops;
        transit.origin = Origin::self;
        if (!of_.clearance.offer_to_farm(transit, to, decision, now)) {
            binder_.carry_out(transit, to, decision, now);
        }
    }
    return decision.bound;
}

void OlderCallers::give_back(const Transit& transit, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    of_.calls.send_notice({.code = envelope::notice::returned,
                           .machine = std::string(envelope::split_address(view.source).machine),
                           .service = std::string(view.destination),
                           .answer_to = std::string(view.answer_to()),
                           .id = {view.answer_id().begin(), view.answer_id().end()},
                           .is_protected = true,
                           .is_duplicate = transit.is_possible_duplicate(),
                           .number = envelope::first_of_sha256(view.data) +
                                     envelope::first_of_sha256(base::as_bytes(view.source))},
                          now);
    of_.refuser.drop(Refusal::no_instance);
}

}  // namespace jetway::router
