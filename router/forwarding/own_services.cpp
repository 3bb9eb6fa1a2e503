#include "router/forwarding/own_services.h"

#include "envelope/address.h"
#include "router/delivery/delivery.h"

namespace jetway::router {

std::optional<OwnServices::NotTaken> OwnServices::take_for_router(const Transit& transit,
                                                                  base::Instant now) {
    if (transit.dry()) {
        return std::nullopt;
    }
    if (!transit.view.error.empty()) {
        take_notice(transit, now);
        return std::nullopt;
    }
    return on_request_(transit.view, transit);
}

void OwnServices::take_notice(const Transit& transit, base::Instant now) {
    using enum envelope::notice::Subject;
    const envelope::ErrorFields error = envelope::read_error(transit.view.error);
    const envelope::notice::Subject subject = envelope::notice::subject_of(error.code);
    if (subject != cancellation &&
        envelope::split_address(transit.view.source).service != "router") {
        return;
    }
    switch (subject) {
        case cancellation:
            return calls_.take_cancellation(transit, error.destination, now);
        case request:
            return calls_.take_request_notice(transit, error, now);
        case flow:
            return delivery_.on_receipt(transit, now);
        case direct_link:
            return paths_.take_notice(transit);
        case job_notes:
        case wanted_slots:
        case offered_slots:
            if (!calls_.farm().take_notice(transit, error, now)) {
                if (Connection* link = connections_.find(transit.from)) {
                    ++link->terminal.counters().skipped;
                }
            }
            return;
        case unknown:
            return;
    }
}

std::optional<OwnServices::NotTaken> OwnServices::take_for_http(Transit& transit,
                                                                const Destination& to,
                                                                base::Instant now) {
    if (!on_http_) {
        return NotTaken{Refusal::no_instance, std::string(to.service->connecting->instead)};
    }
    if (!transit.dry()) {
        const Connection* from = connections_.find(transit.from);
        const std::string service =
            to.address.machine.empty()
                ? to.service->name
                : envelope::make_address(to.service->name, to.address.machine);
        if (std::optional<NotTaken> refused =
                on_http_(transit, service, from != nullptr ? from->owner : std::string_view())) {
            return refused;
        }
    }
    if (!transit.span.empty()) {
        calls_.end_span_at_answer(transit, to.service, now);
    }
    return std::nullopt;
}

void OwnServices::echo(const Transit& transit, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    const envelope::Address to = envelope::split_address(view.answer_to());
    if (transit.dry() || view.is_answer() || to.service.empty() || to.service == "echo" ||
        to.service == "router" || to.everywhere()) {
        return;
    }
    const std::string source = envelope::make_address("echo", options_.machine);
    outlet_.originate({.source = source,
                       .destination = view.answer_to(),
                       .reply_to = {},
                       .id = {},
                       .in_reply_to = view.answer_id(),
                       .headers = view.headers,
                       .error = nullptr,
                       .data = view.data},
                      0, now, false);
}

}  // namespace jetway::router
