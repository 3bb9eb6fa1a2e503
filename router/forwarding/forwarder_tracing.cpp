// The part of Forwarder that gives sampled envelopes a span. A router writes its own span into the
// header `traceparent`, so that it is the parent of the next one.
#include "envelope/packer.h"
#include "router/forwarding/forwarder.h"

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

void Forwarder::begin_span(Transit& transit, ForwardingState* sender,
                           std::shared_ptr<base::Bytes>& body, base::Instant now) {
    const bool is_chosen = sender != nullptr && sender->envelopes_in >= sender->next_sampled;
    if (is_chosen) {
        tracer_.choose_next(*sender, now);
    }
    if (transit.parse() != nullptr) {
        return;
    }
    const std::string_view header =
        envelope::find_header(transit.view.headers, tracing::header_name);
    if (header.data() != nullptr) {
        transit.span = tracer_.continue_trace(header);
    } else if (is_chosen && may_start_trace(transit, options_.terminal.max_frame)) {
        transit.span = tracer_.start_trace(now);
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

tracing::Span Forwarder::span_of(const Transit& transit, std::string_view verb,
                                 tracing::Span::Kind kind) {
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

void Forwarder::end_span(Transit& transit, std::string_view verb, std::string_view next_hop,
                         base::Instant now) {
    tracer_.end(span_of(transit, verb).set("jetway.next_hop", next_hop), now);
    transit.span = {};
}

std::uint32_t Forwarder::answer_timeout_ms(const ServiceEntry* service, std::uint32_t of_caller) {
    if (service == nullptr || service->policy->timeout == base::Duration{}) {
        return of_caller;
    }
    const auto of_policy =
        static_cast<std::uint32_t>(base::to_microseconds(service->policy->timeout) / 1'000);
    return of_caller == 0 ? of_policy : std::min(of_caller, of_policy);
}

void Forwarder::end_span_at_answer(Transit& transit, const ServiceEntry* service,
                                   base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (!expects_answer(view)) {
        return end_span(transit, "deliver", {}, now);
    }
    const std::uint32_t timeout_ms = answer_timeout_ms(service, view.timeout_ms);
    const base::Duration timeout =
        timeout_ms > 0 ? std::chrono::milliseconds(timeout_ms) : options_.request_timeout;
    tracer_.end_at_answer(
        envelope::RequestKey(view.answer_to(), view.id).hash(),
        {span_of(transit, "deliver", tracing::Span::Kind::server), now + timeout, timeout_ms > 0},
        now);
    transit.span = {};
}

void Forwarder::note_answer(std::uint64_t request, std::string_view source, base::ByteView error,
                            std::size_t size, base::Instant now) {
    meters_.on_answer(request, source, size, !error.empty(), now);
    if (tracer_.awaits_answer(request)) {
        const envelope::ErrorFields fields = envelope::read_error(error);
        tracer_.on_answer(request, fields.code, fields.message, now);
    }
}

}  // namespace jetway::router
