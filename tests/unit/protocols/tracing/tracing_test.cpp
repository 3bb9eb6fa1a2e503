#include <doctest/doctest.h>

#include "base/random.h"
#include "envelope/envelope.h"
#include "protocols/tracing/options.h"
#include "protocols/tracing/span.h"

namespace jetway::tracing {

namespace {
constexpr std::string_view example = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

std::string changed(std::size_t at, std::string_view text) {
    return std::string(example).replace(at, text.size(), text);
}
}  // namespace

TEST_SUITE("tracing") {
    TEST_CASE("a traceparent is read as W3C Trace Context says") {
        const Context context{0x0af7651916cd43dd, 0x8448eb211c80319c, 0xb7ad6b7169203331};
        CHECK(context.text() == example);
        for (const std::string& good :
             {changed(0, "00"), changed(53, "03"), changed(0, "cc") + "-later"}) {
            CHECK((read_sampled(good) == context));
        }
        for (const std::string& bad :
             {changed(53, "00"), changed(53, "x1"), changed(0, "ff"), changed(4, "A"),
              changed(35, "_"), changed(3, std::string(32, '0')), changed(36, std::string(16, '0')),
              changed(55, "-later"), changed(0, "cc") + "x", std::string(example.substr(1)),
              std::string()}) {
            CAPTURE(bad);
            CHECK(!read_sampled(bad));
        }
    }

    TEST_CASE("a new span changes only its own digits") {
        base::Random random(1);
        base::Bytes headers;
        append_with_header(headers, {}, changed(53, "03"));
        for (int i = 0; i < 100; ++i) {
            const std::uint64_t span = 1 + (random.next() >> (1 + random.below(63)));
            const base::Bytes copy =
                with_span(headers, envelope::find_header(headers, header_name), span);
            const std::string_view header = envelope::find_header(copy, header_name);
            CHECK(read_sampled(header).value_or(Context{}).span == span);
            CHECK((header.starts_with(example.substr(0, 36)) && header.ends_with("-03")));
        }
    }

    TEST_CASE("an endpoint gets the port and the path that it lacks") {
        const auto read = [](std::string_view url) {
            const std::optional<Collector> to = parse_endpoint(url);
            return to ? to->server.place() + to->path : "refused";
        };
        CHECK(read("http://collector:4318") == "collector:4318/v1/traces");
        CHECK(read("https://collector.example/") == "collector.example:443/v1/traces");
        CHECK(read("http://[::1]/otlp/v1/traces?a=b") == "[::1]:80/otlp/v1/traces?a=b");
        for (const char* bad : {"", "collector:4318", "grpc://c:4317", "http://", "http://u:p@c:1",
                                "http://c/a b", "http://c/\r\nX: y", "http://c:99999"}) {
            CHECK(read(bad) == "refused");
        }
    }

    TEST_CASE("a full queue drops spans and counts them") {
        const std::string hostile(100'000, '\xff');
        Span span({{1, 2, 3}, 4}, Span::Kind::server, hostile, hostile, {});
        span.set(hostile, hostile).set(hostile, UINT64_MAX).fail(hostile, hostile);
        SpanQueue queue;
        for (int i = 0; i < 5'000; ++i) {
            queue.add(span, {});
        }
        const SpanQueue::Batch batch = queue.take("router", hostile);
        CHECK(batch.spans + queue.counters().overflowed == 5'000);
        CHECK(batch.spans > 500);
        CHECK(batch.request.size() < SpanQueue::bytes_max + 1'024);
        queue.add(span, {});
        CHECK(queue.size() == 1);
    }

    TEST_CASE("a collector can reject a part of the spans") {
        CHECK(rejected_spans(base::as_bytes("\x0a\x03\x08\xac\x02")) == 300);
        for (const std::string_view none : {"", "{}", "\x0a", "\x0a\x03\x12\x01!"}) {
            CHECK(rejected_spans(base::as_bytes(none)) == 0);
        }
    }
}

}  // namespace jetway::tracing
