#include "router/forwarding/clearance.h"

#include "router/forwarding/parts.h"

namespace jetway::router {

bool Clearance::pass(Transit& transit, const std::optional<AddressCheck::Wrong>& wrong,
                     base::Instant now) {
    if (wrong) {
        of_.refuser.refuse(transit, wrong->refusal, wrong->why, now, wrong->cause);
    }
    return !wrong;
}

bool Clearance::clear(Transit& transit, const Destination& to, const Decision& decision,
                      base::Instant now) {
    if ((transit.is_protected || !of_.options.access.empty()) &&
        !pass_access(transit, to, decision, now)) {
        return false;
    }
    if (!transit.view.stream.empty() || to.address.every_instance()) {
        if (const Refused why = of_.decider(transit.view, now).why_unsupported(to, decision)) {
            of_.refuser.refuse(transit, Refusal::unsupported, why->text, now);
            return false;
        }
    }
    note_choice(transit.view, to, decision, transit.dry(), now);
    if (decision.machine != nullptr) {
        transit.pin = decision.machine->name;
    }
    return true;
}

bool Clearance::pass_access(Transit& transit, const Destination& to, const Decision& decision,
                            base::Instant now) {
    // The request has left before its service got a rule, and so has the answer.
    if (transit.trust == Trust::link && !transit.view.in_reply_to.empty() &&
        of_.access.has_newer_rules(now - std::chrono::minutes(10)) &&
        of_.calls.log().awaits_plain_answer(transit.view)) {
        return true;
    }
    const Refused why = of_.access.check(transit, to, decision);
    if (why) {
        of_.refuser.deny(transit, *why, now);
        if (of_.access.is_from_former_provider(transit, decision)) {
            of_.calls.on_offer_removed(transit.view,
                                       envelope::split_address(transit.view.source).machine, now);
        }
    }
    return !why;
}

void Clearance::note_choice(const envelope::EnvelopeView& view, const Destination& to,
                            const Decision& decision, bool is_dry, base::Instant now) {
    if (decision.turns > 0) {
        to.service->turn += decision.turns;
    }
    if (to.service != nullptr && to.service->balancing != nullptr) {
        decision.pick.carry_out();
        decision.pick_here.carry_out();
        if (!is_dry && to.service->policy->counts_requests()) {
            of_.calls.on_request(view, to, decision, now);
        }
    }
}

// The farm settles only its own machine's jobs, and keeps no order.
bool Clearance::offer_to_farm(Transit& transit, const Destination& to, const Decision& decision,
                              base::Instant now) {
    const DeliveryMark mark = transit.delivery;
    const Sort sort = std::exchange(transit.sort, Sort::other);
    const bool has_arrived = mark.report_to.kind == ReportTo::Kind::flow;
    transit.delivery = {.report_to = has_arrived ? ReportTo{} : mark.report_to};
    const bool is_taken = of_.calls.farm().take_request(transit, to, decision, now);
    transit.delivery = mark;
    transit.sort = sort;
    if (is_taken && mark.report_to.kind == ReportTo::Kind::sender) {
        of_.delivery.settle(mark.report_to, {.kind = envelope::Fate::Kind::queued}, now);
    }
    return is_taken;
}

// A message that no flow carries counts as handled when it has left this router, but not for the keeper.
void Clearance::settle_passed(Transit& transit, base::Instant now) {
    using enum envelope::Fate::Kind;
    if (!of_.calls.farm().owns(transit.job)) {
        const ReportTo to = std::exchange(transit.delivery.report_to, {});
        of_.delivery.settle(to, {.kind = to.kind == ReportTo::Kind::keeper ? doubted : handled},
                            now);
    }
}

}  // namespace jetway::router
