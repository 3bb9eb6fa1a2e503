#include "router/calls/envelope_spans.h"

#include "envelope/packer.h"

namespace jetway::router {

namespace {

// The header must not make an envelope too large.
constexpr std::size_t traceparent_room = 1'024;

// Questions to routers would fill the collector with traces that nobody wants.
bool may_start_trace(const Transit& transit, std::size_t max_frame) {
    return !transit.view.is_answer() && !transit.dry() &&
           !transit.view.destination.starts_with("router@") &&
           transit.body.size() + traceparent_room <= max_frame;
}

base::Bytes with_traceparent(const Transit& transit, std::string_view traceparent) {
    const base::ByteView body = transit.body;
    const base::ByteView headers = transit.view.headers;
    base::Bytes copy;
    copy.reserve(body.size() + 2 * traceparent.size());
    if (headers.empty()) {
        envelope::Packer(copy).map(std::size_t{transit.view.entries} + 1).text("headers");
        tracing::append_with_header(copy, {}, traceparent);
        base::append(copy, body.subspan(transit.view.first_entry));
        return copy;
    }
    const auto at = static_cast<std::size_t>(headers.data() - body.data());
    base::append(copy, body.first(at));
    tracing::append_with_header(copy, headers, traceparent);
    base::append(copy, body.subspan(at + headers.size()));
    return copy;
}

}  // namespace

void begin_span(Tracer& tracer, Transit& transit, ForwardingState* sender, std::size_t max_frame,
                std::shared_ptr<base::Bytes>& body, base::Instant now) {
    const bool is_chosen = sender != nullptr && sender->envelopes_in >= sender->next_sampled;
    if (is_chosen) {
        tracer.choose_next(*sender, now);
    }
    if (transit.parse() != nullptr) {
        return;
    }
    const std::string_view header =
        envelope::find_header(transit.view.headers, tracing::header_name);
    if (header.data() != nullptr) {
        transit.span = tracer.continue_trace(header);
    } else if (is_chosen && may_start_trace(transit, max_frame)) {
        transit.span = tracer.start_trace(now);
    }
    if (transit.span.empty()) {
        return;
    }
    body = std::make_shared<base::Bytes>(
        transit.span.parent != 0 ? tracing::with_span(transit.body, header, transit.span.own.span)
                                 : with_traceparent(transit, transit.span.own.text()));
    transit.body = *body;
    transit.owner = &body;
    transit.flags |= envelope::flag::sampled;
    transit.parsed = false;
    transit.parse();
}

tracing::Span span_of(const Transit& transit, std::string_view verb, tracing::Span::Kind kind) {
    envelope::EnvelopeView view = transit.view;
    if (!transit.parsed) {
        envelope::read_envelope(transit.body, view);
    }
    const std::string_view service = envelope::split_address(view.destination).service;
    tracing::Span span(transit.span, kind, verb,
                       service.starts_with(envelope::client_prefix) ? "answer" : service,
                       transit.arrived);
    span.set("jetway.source", view.source)
        .set("jetway.destination", view.destination)
        .set("jetway.reply_to", view.reply_to)
        .set("jetway.bytes", transit.body.size());
    return span;
}

void end_span(Tracer& tracer, Transit& transit, std::string_view verb, std::string_view next_hop,
              base::Instant now) {
    tracer.end(span_of(transit, verb).set("jetway.next_hop", next_hop), now);
    transit.span = {};
}

}  // namespace jetway::router
