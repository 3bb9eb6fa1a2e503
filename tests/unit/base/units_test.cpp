#include "base/units.h"

#include <doctest/doctest.h>

using namespace jetway;
using namespace jetway::base;

TEST_SUITE("base.units") {
    TEST_CASE("a duration is one or more numbers with units") {
        struct Case {
            const char* text;
            std::int64_t nanoseconds;
        };
        const Case cases[] = {{"0s", 0},
                              {"7ns", 7},
                              {"3us", 3'000},
                              {"20ms", 20'000'000},
                              {"5s", 5'000'000'000},
                              {"5 s", 5'000'000'000},
                              {"1m", 60'000'000'000},
                              {"1.5s", 1'500'000'000},
                              {".3s", 300'000'000},
                              {"0.0000000019s", 1},
                              {"1m30s", 90'000'000'000},
                              {"1 min 30.5 Seconds", 90'500'000'000},
                              {"1d", 86'400'000'000'000},
                              {"2h", 7'200'000'000'000},
                              {"9223372036854775807ns", INT64_MAX}};
        for (const Case& c : cases) {
            CAPTURE(c.text);
            const auto parsed = parse_duration(c.text);
            REQUIRE(parsed);
            CHECK(parsed->count() == c.nanoseconds);
        }
    }

    TEST_CASE("the error for a wrong duration says what was expected") {
        struct Case {
            const char* text;
            const char* says;
        };
        const Case cases[] = {{"", "expected a duration"},
                              {"5", "has no unit"},
                              {"0", "has no unit"},
                              {"s", "expected a duration"},
                              {"-5s", "expected a duration"},
                              {"+5s", "expected a duration"},
                              {" 5s", "expected a duration"},
                              {"5s ", "not `5s `"},
                              {"0,5s", "has a comma"},
                              {".s", "expected a duration"},
                              {"1.2.3s", "expected a duration"},
                              {"1m30", "has no unit"},
                              {"30s1m", "larger units first"},
                              {"2562047h48m", "too large"},
                              {"2562047.9h", "too large"},
                              {"5MiB", "expected a duration"},
                              {"9223372036854775808ns", "too large"},
                              {"2562048h", "too large"},
                              {"99999999999999999999999s", "too large"}};
        for (const Case& c : cases) {
            CAPTURE(c.text);
            const auto parsed = parse_duration(c.text);
            REQUIRE_FALSE(parsed);
            CHECK_MESSAGE(parsed.error().detail.find(c.says) != std::string::npos,
                          parsed.error().detail);
        }
    }

    TEST_CASE("a size is a number with a binary or a decimal unit") {
        struct Case {
            const char* text;
            std::uint64_t bytes;
        };
        const Case cases[] = {{"0B", 0},
                              {"512B", 512},
                              {"8KiB", 8192},
                              {"8kib", 8192},
                              {"8Ki", 8192},
                              {"1.5KiB", 1536},
                              {"16MB", 16'000'000},
                              {"16MiB", 16'777'216},
                              {"1GiB", 1'073'741'824},
                              {"18446744073709551615B", UINT64_MAX}};
        for (const Case& c : cases) {
            CAPTURE(c.text);
            const auto parsed = parse_size(c.text);
            REQUIRE(parsed);
            CHECK(*parsed == c.bytes);
        }
    }

    TEST_CASE("the error for a wrong size names the unit that was probably meant") {
        struct Case {
            const char* text;
            const char* says;
        };
        const Case cases[] = {{"16M", "did you mean `16MiB`?"},   {"16m", "did you mean `16MiB`?"},
                              {"8k", "did you mean `8KiB`?"},     {"512", "has no unit"},
                              {"1,5MiB", "has a comma"},          {"5s", "expected a size"},
                              {"17179869184GiB", "is too large"}, {"MiB", "expected a size"}};
        for (const Case& c : cases) {
            CAPTURE(c.text);
            const auto parsed = parse_size(c.text);
            REQUIRE_FALSE(parsed);
            CHECK_MESSAGE(parsed.error().detail.find(c.says) != std::string::npos,
                          parsed.error().detail);
        }
    }

    TEST_CASE("a formatted value can be parsed again") {
        for (const std::int64_t n : {std::int64_t{0}, std::int64_t{1}, std::int64_t{1'500'000'000},
                                     std::int64_t{7'200'000'000'000}, INT64_MAX}) {
            CHECK(parse_duration(format_duration(base::Duration(n)))->count() == n);
        }
        for (const std::uint64_t n : {std::uint64_t{0}, std::uint64_t{1023}, std::uint64_t{8192},
                                      std::uint64_t{3} << 30U, UINT64_MAX}) {
            CHECK(*parse_size(format_size(n)) == n);
        }
        CHECK(format_duration(std::chrono::milliseconds(1500)) == "1500ms");
        CHECK(format_size(16U << 20U) == "16MiB");
    }
}
