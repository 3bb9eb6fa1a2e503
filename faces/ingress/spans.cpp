#include "faces/ingress/spans.h"

#include <nlohmann/json.hpp>

#include "base/units.h"
#include "envelope/json.h"
#include "faces/ingress/quoting.h"

namespace jetway::ingress {

std::string span_ring(const std::string& socket) {
    return R"(
ring spans
    format raw
    maxlen 8192
    size 2097152
    timeout connect 1s
    timeout server 1h
    server jetway )" +
           quote("unix@" + socket) + "\n";
}

std::string_view span_log_fields() {
    return R"(,"traceparent":"%[var(txn.traceparent)]","parentSpan":"%[var(txn.parent)]","beganUs":"%[var(txn.began)]","endedUs":"%[date(0,us)]")";
}

// Later versions of the header may have further fields. The IDs are hashed, since a UUID has fixed
// bits where samplers expect random ones.
std::string_view context_rules() {
    return R"(    acl has_context req.fhdr(traceparent) -m reg ^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-|$)
    acl invalid_context req.fhdr(traceparent) -m reg ^ff ^00.{54} ^..-0{32} ^.{36}0{16}
    acl invalid_context req.fhdr_cnt(traceparent) gt 1
    http-request set-var(txn.traced) bool(true) if has_context !invalid_context
    acl traced var(txn.traced) -m found
    http-request set-var(txn.trace) uuid,sha1,bytes(0,16),hex,lower unless traced
    http-request set-header traceparent 00-%[var(txn.trace)]-%[uuid,sha1,bytes(0,8),hex,lower]-00 unless traced
    http-request del-header tracestate unless traced
)";
}

// Only lines of the level `notice` go to the ring.
std::string span_rules(std::uint32_t sampled_per_million) {
    return R"(    log ring@spans len 8192 format raw local0 notice
    acl sampled var(txn.flags) -m reg [13579bdf]$
    http-request set-var(txn.began) date(0,us)
    http-request set-var(txn.parent) req.fhdr(traceparent),field(3,-) if traced
    http-request set-var(txn.trace) req.fhdr(traceparent),field(2,-) if traced
    http-request set-var(txn.flags) req.fhdr(traceparent),field(4,-) if traced
    http-request set-var(txn.flags) str(00) unless traced
    http-request set-var(txn.flags) str(01) if !traced { rand,mod(1000000) -m int lt )" +
           std::to_string(sampled_per_million) + R"( }
    http-request set-var(txn.span) uuid,sha1,bytes(0,8),hex,lower
    http-request set-header traceparent 00-%[var(txn.trace)]-%[var(txn.span)]-%[var(txn.flags)] if sampled
    http-request set-var(txn.traceparent) req.fhdr(traceparent)
    http-request set-log-level notice if sampled
)";
}

void add_span_of(std::string_view log_line, tracing::SpanQueue& queue) {
    const base::Result<envelope::Json> line = envelope::parse_json(log_line);
    if (!line || !line->is_object()) {
        return;
    }
    // HAProxy writes `-` for a variable that isn't set.
    const auto text = [&line](const char* key) {
        const envelope::Json value = line->value(key, envelope::Json());
        return value.is_string() && value != "-" ? value.get<std::string>() : std::string();
    };
    const auto instant = [&](const char* key) {
        constexpr std::uint64_t latest = INT64_MAX / 1'000;
        const base::Result<std::uint64_t> count = base::parse_count(text(key));
        return base::Instant(std::chrono::microseconds(count ? std::min(*count, latest) : 0) -
                             queue.epoch());
    };
    const std::optional<tracing::Context> own = tracing::read_sampled(text("traceparent"));
    if (!own) {
        return;
    }
    const std::string path = text("path");
    const std::string placement = text("routedTo");
    tracing::Span span({*own, tracing::read_span_id(text("parentSpan"))},
                       tracing::Span::Kind::server, text("method"),
                       placement.empty() ? "ingress" : placement, instant("beganUs"));
    span.set("http.request.method", text("method"))
        .set("url.path", path)
        .set("jetway.request_id", text("requestId"))
        .set("jetway.instance", text("endpoint"));
    const envelope::Json status = line->value("status", envelope::Json());
    if (status.is_number_unsigned()) {
        span.set("http.response.status_code", status.get<std::uint64_t>());
        if (status >= 500) {
            span.fail(status.dump(), {});
        }
    }
    queue.add(span, instant("endedUs"));
}

}  // namespace jetway::ingress
