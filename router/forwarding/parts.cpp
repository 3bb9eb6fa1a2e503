#include "router/forwarding/parts.h"

namespace jetway::router {

// The farm settles only its own machine's jobs, and keeps no order.
bool ForwardingParts::offer_to_farm(Transit& transit, const Destination& to,
                                    const Decision& decision, base::Instant now) {
    const DeliveryMark mark = transit.delivery;
    const Sort sort = std::exchange(transit.sort, Sort::other);
    const bool has_arrived = mark.report_to.kind == ReportTo::Kind::flow;
    transit.delivery = {.report_to = has_arrived ? ReportTo{} : mark.report_to};
    const bool is_taken = calls.farm().take_request(transit, to, decision, now);
    transit.delivery = mark;
    transit.sort = sort;
    return is_taken;
}

// A message that no flow carries counts as handled when it has left this router.
void ForwardingParts::settle_passed(Transit& transit, base::Instant now) {
    if (!calls.farm().owns(transit.job)) {
        delivery.settle(std::exchange(transit.delivery.report_to, {}), {}, now);
    }
}

}  // namespace jetway::router
