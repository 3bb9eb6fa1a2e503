#include "router/forwarding/own_services.h"

#include "envelope/address.h"
#include "router/forwarding/parts.h"

namespace jetway::router {

std::optional<OwnServices::NotTaken> OwnServices::take_for_router(const Transit& transit,
                                                                  base::Instant now) {
    if (transit.dry()) {
        return std::nullopt;
    }
    if (transit.view.error.empty()) {
        return of_.on_request(transit.view, transit);
    }
    if (!take_notice(transit, now)) {
        if (Connection* link = of_.connections.find(transit.from)) {
            ++link->terminal.counters().skipped;
        }
    }
    return std::nullopt;
}

// Returns false if the notice is malformed, or finds no room.
bool OwnServices::take_notice(const Transit& transit, base::Instant now) {
    using enum envelope::notice::Subject;
    const envelope::ErrorFields error = envelope::read_error(transit.view.error);
    const envelope::notice::Subject subject = envelope::notice::subject_of(error.code);
    if (subject == cancellation) {
        of_.calls.take_cancellation(transit, error.destination, now);
    } else if (subject == unknown ||
               envelope::split_address(transit.view.source).service != "router") {
        return true;
    } else if (subject == request) {
        of_.calls.take_request_notice(transit, error, now);
    } else if (subject == direct_link) {
        of_.paths.take_notice(transit);
    } else {
        return subject == flow ? of_.delivery.on_receipt(transit, now)
                               : of_.calls.farm().take_notice(transit, error, now);
    }
    return true;
}

std::optional<OwnServices::NotTaken> OwnServices::take_for_http(Transit& transit,
                                                                const Destination& to,
                                                                base::Instant now) {
    if (!on_http_) {
        return NotTaken{Refusal::no_instance, std::string(to.service->connecting->instead)};
    }
    if (!transit.dry()) {
        const Connection* from = of_.connections.find(transit.from);
        const std::string service =
            to.address.machine.empty()
                ? to.service->name
                : envelope::make_address(to.service->name, to.address.machine);
        ReportTo& report_to = transit.delivery.report_to;
        if (report_to.kind == ReportTo::Kind::flow && transit.view.timeout_at != 0) {
            of_.delivery.settle(std::exchange(report_to, {}), {},
                                now);  // its answer tells the caller
        } else if (transit.job.role != JobRole::outcome && of_.calls.farm().owns(transit.job)) {
            report_to = {};
        }
        report_to = of_.delivery.split(report_to, 1);
        if (std::optional<NotTaken> refused =
                on_http_(transit, service, from != nullptr ? from->owner : std::string_view())) {
            return refused;
        }
        report_to = {};
    }
    if (!transit.span.empty()) {
        of_.calls.end_span_at_answer(transit, to.service, now);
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
    const std::string source = envelope::make_address("echo", of_.options.machine);
    of_.outlet.originate({.source = source,
                          .destination = view.answer_to(),
                          .in_reply_to = view.answer_id(),
                          .headers = view.headers,
                          .data = view.data},
                         0, now, false);
}

}  // namespace jetway::router
