#include <doctest/doctest.h>

#include <set>

#include "protocols/tracing/retry.h"
#include "protocols/tracing/span.h"

namespace jetway::tracing {

namespace {

using std::chrono::seconds;

std::string request_with_error(std::string_view message) {
    SpanQueue queue;
    queue.add(Span({{1, 2, 3}, 4}, Span::Kind::server, "a", "b", {}).fail("code", message), {});
    return queue.take("router", "a").request;
}

bool is_exported_as(std::string_view message, const std::string& exported) {
    return request_with_error(message).find(exported + "\x18\x02") != std::string::npos;
}

}  // namespace

TEST_SUITE("tracing.export") {
    TEST_CASE("texts are exported as valid UTF-8") {
        CHECK(is_exported_as("Größe\n\t文件 🙂", "Größe\n\t文件 🙂"));
        CHECK(is_exported_as("a\xff\x1b\xed\xa0\x80ß\xe6\x96", "a?????ß??"));
        const std::string start(254, 'x');
        CHECK(is_exported_as(start + "文", start));
    }

    TEST_CASE("the fields of a partial success may come in any order") {
        const base::ByteView response = base::as_bytes("\x78\x01\x0a\x06\x12\x02no\x08\x07");
        CHECK(rejected_spans(response) == 7);
        CHECK(rejection_message(response) == "no");
    }

    TEST_CASE("only four statuses are retried") {
        std::set<unsigned> retried;
        for (unsigned status = 100; status < 600; ++status) {
            if (is_retryable(status)) {
                retried.insert(status);
            }
        }
        CHECK(retried == std::set<unsigned>{429, 502, 503, 504});
    }

    TEST_CASE("Retry-After has seconds or a date") {
        const seconds now(1'700'000'000);  // 14 November 2023, 22:13:20
        CHECK(parse_retry_after("4", "", now) == seconds(4));
        for (const char* date : {"Tue, 14 Nov 2023 22:13:50 GMT", "Tuesday, 14-Nov-23 22:13:50 GMT",
                                 "Tue Nov 14 22:13:50 2023"}) {
            CHECK(parse_retry_after(date, "", now) == seconds(30));
            CHECK(parse_retry_after(date, "Tue, 14 Nov 2023 22:13:45 GMT", now) == seconds(5));
        }
        for (const char* none : {"", "-1", "soon", "Tue, 14 Nov 2023 22:13:00 GMT"}) {
            CHECK(parse_retry_after(none, "", now) == seconds(0));
        }
        for (const char* far : {"99999999999999999999999", "Fri, 31 Dec 9999 23:59:59 GMT"}) {
            CHECK(parse_retry_after(far, "", now) == RetrySchedule::retry_after_max);
        }
    }

    TEST_CASE("the delay doubles, has jitter, and a batch is given up after a minute") {
        RetrySchedule schedule(1);
        const base::Instant start(seconds(100));
        base::Instant now = start;
        std::set<base::Duration> delays;
        for (const int least : {1, 2, 4, 8, 16, 16, 16}) {
            const bool is_kept = schedule.on_failure({}, now);
            const base::Duration delay = schedule.next_export() - now;
            CHECK((delay >= seconds(least) && 2 * delay < seconds(3 * least)));
            CHECK(is_kept == (now - start < seconds(60)));
            delays.insert(delay);
            now += delay;
        }
        CHECK(delays.size() == 7);
        schedule.reset();
        CHECK(schedule.on_failure(seconds(90), now));
        CHECK(schedule.next_export() >= now + seconds(90));
        CHECK_FALSE(schedule.on_failure({}, now + seconds(91)));
        CHECK(schedule.on_failure({}, now + seconds(95)));  // the next batch
    }
}

}  // namespace jetway::tracing
