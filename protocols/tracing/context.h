// Context: the trace context of https://www.w3.org/TR/trace-context/, as the header `traceparent` has it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace jetway::tracing {

inline constexpr std::string_view header_name = "traceparent";
inline constexpr std::string_view state_header_name = "tracestate";

struct Context {
    std::uint64_t trace_high = 0;
    std::uint64_t trace_low = 0;
    std::uint64_t span = 0;

    // With the flag `sampled`.
    std::string text() const;

    friend bool operator==(const Context&, const Context&) = default;
};

// Returns nothing if the header is malformed, or if its trace isn't sampled.
std::optional<Context> read_sampled(std::string_view traceparent);
// Returns 0 unless the text is 16 hexadecimal digits.
std::uint64_t read_span_id(std::string_view digits);

// A copy of `body` in which the header names another span. `traceparent` is valid, and a view into `body`.
base::Bytes with_span(base::ByteView body, std::string_view traceparent, std::uint64_t span);
// Appends an envelope's `headers`, which may be empty, with this header added.
void append_with_header(base::Bytes& to, base::ByteView headers, std::string_view traceparent);

}  // namespace jetway::tracing
