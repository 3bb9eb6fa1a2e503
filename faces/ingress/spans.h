// The ingress's part in distributed tracing. HAProxy decides which requests are sampled, and writes
// its own span into `traceparent`. It sends the log lines of these requests to `jetway ingress`,
// which makes spans of them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocols/tracing/span.h"

namespace jetway::ingress {

// The section with the socket that gets the log lines.
std::string span_ring(const std::string& socket);
// For the end of the log format.
std::string_view span_log_fields();
// For the frontend: a request without a valid context gets a new one, which is not sampled.
std::string_view context_rules();
// For the frontend, after context_rules().
std::string span_rules(std::uint32_t sampled_per_million);

// Ignores a line that isn't of a sampled request.
void add_span_of(std::string_view log_line, tracing::SpanQueue& queue);

}  // namespace jetway::ingress
