#include "protocols/tracing/context.h"

#include <algorithm>

#include "envelope/cursor.h"
#include "envelope/packer.h"

namespace jetway::tracing {

namespace {

// version-trace-span-flags
constexpr std::size_t id_digits = 16;
constexpr std::size_t trace_at = 3;
constexpr std::size_t span_at = 36;
constexpr std::size_t flags_at = 53;
constexpr std::size_t header_size = 55;

// Only lower case is valid.
std::optional<std::uint64_t> read_hex(std::string_view digits) {
    std::uint64_t value = 0;
    for (const char digit : digits) {
        const bool is_letter = digit >= 'a' && digit <= 'f';
        if (!is_letter && (digit < '0' || digit > '9')) {
            return std::nullopt;
        }
        value = value << 4U | static_cast<unsigned>(is_letter ? digit - 'a' + 10 : digit - '0');
    }
    return value;
}

template <typename Byte>
void write_hex(Byte* to, std::uint64_t id) {
    constexpr std::string_view digits = "0123456789abcdef";
    for (std::size_t i = id_digits; i > 0; --i, id >>= 4U) {
        to[i - 1] = static_cast<Byte>(digits[id & 15U]);
    }
}

}  // namespace

std::string Context::text() const {
    std::string text = "00-00000000000000000000000000000000-0000000000000000-01";
    write_hex(&text[trace_at], trace_high);
    write_hex(&text[trace_at + id_digits], trace_low);
    write_hex(&text[span_at], span);
    return text;
}

std::optional<Context> read_sampled(std::string_view traceparent) {
    if (traceparent.size() < header_size || traceparent[trace_at - 1] != '-' ||
        traceparent[span_at - 1] != '-' || traceparent[flags_at - 1] != '-' ||
        (read_hex(traceparent.substr(flags_at, 2)).value_or(0) & 1U) == 0) {
        return std::nullopt;
    }
    // Later versions may add fields.
    constexpr std::uint64_t invalid_version = 0xff;
    const std::uint64_t version = read_hex(traceparent.substr(0, 2)).value_or(invalid_version);
    if (version == invalid_version ||
        (traceparent.size() > header_size && (version == 0 || traceparent[header_size] != '-'))) {
        return std::nullopt;
    }
    const auto high = read_hex(traceparent.substr(trace_at, id_digits));
    const auto low = read_hex(traceparent.substr(trace_at + id_digits, id_digits));
    const std::uint64_t span = read_span_id(traceparent.substr(span_at, id_digits));
    if (!high || !low || (*high | *low) == 0 || span == 0) {
        return std::nullopt;
    }
    return Context{*high, *low, span};
}

std::uint64_t read_span_id(std::string_view digits) {
    return digits.size() == id_digits ? read_hex(digits).value_or(0) : 0;
}

base::Bytes with_span(base::ByteView body, std::string_view traceparent, std::uint64_t span) {
    base::Bytes copy(body.begin(), body.end());
    write_hex(copy.data() + (base::as_bytes(traceparent).data() - body.data()) + span_at, span);
    return copy;
}

void append_with_header(base::Bytes& to, base::ByteView headers, std::string_view traceparent) {
    std::uint32_t count = 0;
    envelope::Cursor cursor(headers);
    cursor.read_map(count);
    envelope::Packer(to).map(std::size_t{count} + 1).text(header_name).text(traceparent);
    base::append(to, headers.subspan(cursor.offset()));
}

}  // namespace jetway::tracing
