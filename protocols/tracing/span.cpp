#include "protocols/tracing/span.h"

#include <algorithm>
#include <array>

#include "base/utf8.h"

namespace jetway::tracing {

namespace {

constexpr std::size_t text_max = 256;

// A tag is the number of a field in opentelemetry-proto, and its wire type.
constexpr std::uint8_t varint_tag(unsigned field) {
    return static_cast<std::uint8_t>(field << 3U);
}
constexpr std::uint8_t fixed64_tag(unsigned field) {
    return static_cast<std::uint8_t>(field << 3U | 1U);
}
constexpr std::uint8_t bytes_tag(unsigned field) {
    return static_cast<std::uint8_t>(field << 3U | 2U);
}

namespace tag {
constexpr std::uint8_t resource_spans = bytes_tag(1);
constexpr std::uint8_t resource = bytes_tag(1);
constexpr std::uint8_t resource_attribute = bytes_tag(1);
constexpr std::uint8_t scope_spans = bytes_tag(2);
constexpr std::uint8_t scope = bytes_tag(1);
constexpr std::uint8_t scope_name = bytes_tag(1);
constexpr std::uint8_t span = bytes_tag(2);
constexpr std::uint8_t trace_id = bytes_tag(1);
constexpr std::uint8_t span_id = bytes_tag(2);
constexpr std::uint8_t parent_id = bytes_tag(4);
constexpr std::uint8_t name = bytes_tag(5);
constexpr std::uint8_t kind = varint_tag(6);
constexpr std::uint8_t start = fixed64_tag(7);
constexpr std::uint8_t end = fixed64_tag(8);
constexpr std::uint8_t attribute = bytes_tag(9);
constexpr std::uint8_t key = bytes_tag(1);
constexpr std::uint8_t value = bytes_tag(2);
constexpr std::uint8_t string_value = bytes_tag(1);
constexpr std::uint8_t int_value = varint_tag(3);
constexpr std::uint8_t status = bytes_tag(15);
constexpr std::uint8_t status_message = bytes_tag(2);
constexpr std::uint8_t status_code = varint_tag(3);
constexpr std::uint8_t partial_success = bytes_tag(1);
constexpr std::uint8_t rejected = varint_tag(1);
constexpr std::uint8_t rejection_message = bytes_tag(2);
}  // namespace tag

std::size_t varint_size(std::uint64_t value) {
    std::size_t size = 1;
    for (; value >= 0x80; value >>= 7U) {
        ++size;
    }
    return size;
}

std::size_t field_size(std::size_t content) {
    return 1 + varint_size(content) + content;
}

std::string_view cut(std::string_view text) {
    return base::utf8_prefix(text, text_max);
}

// Collects a few fields on the stack, because appending them one by one would take longer than
// forwarding the envelope.
class Fields {
public:
    // With `bytes_tag`, the number is the size of what follows.
    Fields& head(std::uint8_t tag, std::uint64_t number) {
        *end_++ = tag;
        for (; number >= 0x80; number >>= 7U) {
            *end_++ = static_cast<std::uint8_t>(number | 0x80U);
        }
        *end_++ = static_cast<std::uint8_t>(number);
        return *this;
    }
    Fields& constant(std::string_view text) {
        end_ = std::copy(text.begin(), text.end(), end_);
        return *this;
    }
    // It keeps the size. A collector refuses a whole request for one string that isn't UTF-8.
    Fields& text(std::string_view text) {
        while (!text.empty()) {
            const char c = text.front();
            const bool is_plain = (c >= ' ' && c <= '~') || c == '\n' || c == '\t';
            const std::size_t size = is_plain ? 1 : base::first_code_point(text).size;
            if (size > 1) {
                constant(text.substr(0, size));
            } else {
                *end_++ = static_cast<std::uint8_t>(is_plain ? c : '?');
            }
            text.remove_prefix(std::max<std::size_t>(size, 1));
        }
        return *this;
    }
    Fields& id(std::uint64_t id) {
        base::write_be(end_, id);
        end_ += sizeof id;
        return *this;
    }
    Fields& timestamp(std::uint8_t tag, base::Duration since_1970) {
        *end_++ = tag;
        return id(__builtin_bswap64(static_cast<std::uint64_t>(since_1970.count())));
    }
    // The value follows, as the field of an AnyValue with this size.
    Fields& key(std::uint8_t tag, std::string_view key, std::size_t value_size) {
        head(tag, field_size(key.size()) + field_size(value_size));
        return head(tag::key, key.size()).constant(key).head(tag::value, value_size);
    }
    Fields& attribute(std::uint8_t tag, std::string_view name, std::string_view value) {
        key(tag, name, field_size(value.size()));
        return head(tag::string_value, value.size()).text(value);
    }
    base::ByteView bytes() const { return {room_.data(), end_}; }

private:
    std::array<std::uint8_t, 4 * text_max> room_;
    std::uint8_t* end_ = room_.data();
};

std::uint64_t take_varint(base::ByteView& bytes) {
    std::uint64_t value = 0;
    for (unsigned shift = 0; !bytes.empty() && shift < 64; shift += 7) {
        const std::uint8_t byte = bytes.front();
        bytes = bytes.subspan(1);
        value |= std::uint64_t{byte & 0x7fU} << shift;
        if (byte < 0x80) {
            break;
        }
    }
    return value;
}

struct ProtobufField {
    std::uint64_t number = 0;
    base::ByteView bytes{};
};

// Fields may come in any order, and among unknown ones. A missing field is zero and empty.
ProtobufField find_field(base::ByteView message, std::uint8_t wanted) {
    while (!message.empty()) {
        const std::uint64_t tag = take_varint(message);
        const std::uint64_t type = tag & 7U;
        const std::uint64_t number = type == 0 || type == 2 ? take_varint(message) : 0;
        const std::uint64_t size = type == 2 ? number : type == 1 ? 8 : type == 5 ? 4 : 0;
        if (size > message.size()) {
            break;
        }
        if (tag == wanted) {
            return {number, message.first(size)};
        }
        message = message.subspan(size);
    }
    return {};
}

}  // namespace

Span::Span(const SpanIds& ids, Kind kind, std::string_view verb, std::string_view object,
           base::Instant start)
    : start_(start) {
    constexpr std::size_t usual_size = 320;
    Fields fields;
    fields.head(tag::trace_id, 16).id(ids.own.trace_high).id(ids.own.trace_low);
    fields.head(tag::span_id, 8).id(ids.own.span);
    if (ids.parent != 0) {
        fields.head(tag::parent_id, 8).id(ids.parent);
    }
    fields.head(tag::name, cut(verb).size() + 1 + cut(object).size());
    fields.text(cut(verb)).constant(" ").text(cut(object));
    fields.head(tag::kind, static_cast<std::uint64_t>(kind));
    fields_.reserve(usual_size);
    base::append(fields_, fields.bytes());
}

Span& Span::set(std::string_view key, std::string_view text) {
    if (!text.empty()) {
        Fields fields;
        base::append(fields_, fields.attribute(tag::attribute, cut(key), cut(text)).bytes());
    }
    return *this;
}

Span& Span::set(std::string_view key, std::uint64_t number) {
    Fields fields;
    fields.key(tag::attribute, cut(key), 1 + varint_size(number)).head(tag::int_value, number);
    base::append(fields_, fields.bytes());
    return *this;
}

Span& Span::fail(std::string_view code, std::string_view message) {
    constexpr std::uint64_t error = 2;
    Fields fields;
    fields.head(tag::status, field_size(cut(message).size()) + 2);
    fields.head(tag::status_message, cut(message).size()).text(cut(message));
    base::append(fields_, fields.head(tag::status_code, error).bytes());
    return set("error.type", code);
}

void SpanQueue::add(const Span& span, base::Instant end) {
    if (spans_.size() + span.fields_.size() > bytes_max) {
        ++counters_.overflowed;
        return;
    }
    constexpr std::size_t times_size = 18;
    Fields fields;
    fields.head(tag::span, times_size + span.fields_.size());
    fields.timestamp(tag::start, epoch_ + span.start_.time_since_epoch());
    fields.timestamp(tag::end, epoch_ + std::max(end, span.start_).time_since_epoch());
    base::append(spans_, fields.bytes());
    base::append(spans_, span.fields_);
    ++count_;
}

SpanQueue::Batch SpanQueue::take(std::string_view role, std::string_view machine) {
    constexpr std::string_view product = "jetway";
    Fields resource;
    resource.attribute(tag::resource_attribute, "service.name",
                       cut(std::string(role).append("@").append(machine)));
    resource.attribute(tag::resource_attribute, "service.namespace", product);
    resource.attribute(tag::resource_attribute, "service.version", JETWAY_VERSION);
    resource.attribute(tag::resource_attribute, "host.name", cut(machine));
    const std::size_t scope_size = field_size(product.size());
    const std::size_t scope_spans_size = field_size(scope_size) + spans_.size();
    Fields head;
    head.head(tag::resource_spans,
              field_size(resource.bytes().size()) + field_size(scope_spans_size));
    head.head(tag::resource, resource.bytes().size()).constant(base::as_text(resource.bytes()));
    head.head(tag::scope_spans, scope_spans_size).head(tag::scope, scope_size);
    head.head(tag::scope_name, product.size()).constant(product);
    Batch batch{std::string(base::as_text(head.bytes())), count_};
    batch.request += base::as_text(spans_);
    spans_.clear();
    count_ = 0;
    return batch;
}

std::uint64_t rejected_spans(base::ByteView response) {
    return find_field(find_field(response, tag::partial_success).bytes, tag::rejected).number;
}

std::string rejection_message(base::ByteView response) {
    const base::ByteView partial = find_field(response, tag::partial_success).bytes;
    return std::string(cut(base::as_text(find_field(partial, tag::rejection_message).bytes)));
}

}  // namespace jetway::tracing
