// The spans of sampled envelopes. A router writes its own span into the header `traceparent`, so
// that it is the parent of the next one.
#pragma once

#include "router/calls/tracer.h"
#include "router/transit/transit.h"

namespace jetway::router {

// `body` then owns the changed envelope. Only an envelope with a `sender` can start a trace.
void begin_span(Tracer& tracer, Transit& transit, ForwardingState* sender, std::size_t max_frame,
                std::shared_ptr<base::Bytes>& body, base::Instant now);
tracing::Span span_of(const Transit& transit, std::string_view verb,
                      tracing::Span::Kind kind = tracing::Span::Kind::internal);
void end_span(Tracer& tracer, Transit& transit, std::string_view verb, std::string_view next_hop,
              base::Instant now);

}  // namespace jetway::router
