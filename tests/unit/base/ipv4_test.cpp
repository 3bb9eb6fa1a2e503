#include "base/ipv4.h"

#include <doctest/doctest.h>

namespace jetway::base {

TEST_SUITE("base.ipv4") {
    TEST_CASE("addresses") {
        CHECK(parse_ipv4("127.0.0.1") == 0x7f000001U);
        CHECK(ipv4_text(0x7f000001U) == "127.0.0.1");
        CHECK(parse_ipv4("255.255.255.255") == 0xffffffffU);
        for (const char* wrong : {"", "1", "1.2.3", "1.2.3.4.5", "1.2.3.256", "1.2.3.-4",
                                  "1.2.3.4 ", "1..3.4", "::1", "localhost"}) {
            INFO(wrong);
            CHECK_FALSE(parse_ipv4(wrong));
        }
    }

    TEST_CASE("ranges") {
        const Result<Ipv4Range> range = parse_ipv4_range("127.192.0.0/10");
        REQUIRE(range);
        CHECK(range->has(*parse_ipv4("127.255.1.2")));
        CHECK_FALSE(range->has(*parse_ipv4("127.191.1.2")));
        CHECK(range->size() == 1U << 22U);
        for (const char* wrong : {"127.192.0.0", "127.192.0.0/", "127.192.0.1/10", "127.0.0.0/7",
                                  "127.0.0.0/25", "127.0.0.0/10 ", "x/10"}) {
            INFO(wrong);
            CHECK_FALSE(parse_ipv4_range(wrong));
        }
    }
}

}  // namespace jetway::base
