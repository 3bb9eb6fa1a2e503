#include "router/links/link_quality.h"

#include <doctest/doctest.h>

#include "base/random.h"

namespace jetway::router {

namespace {

// A link that is sampled once a second.
struct SampledLink {
    void pass(int samples, int round_trip_ms, std::uint64_t loss_percent = 0,
              std::uint64_t bytes_per_second = 500) {
        for (int second = 0; second < samples; ++second) {
            now += std::chrono::seconds(1);
            bytes += bytes_per_second;
            const base::TcpStatistics before = tcp;
            for (int segment = 0; segment < 10; ++segment, ++tcp.segments) {
                tcp.retransmitted += random.below(100) < loss_percent ? 1U : 0U;
            }
            tcp.round_trip = std::chrono::milliseconds(round_trip_ms);
            quality.on_traffic(bytes, false, now);
            quality.on_round_trip(tcp.round_trip);
            quality.on_tcp(before, tcp);
        }
    }

    LinkQuality quality;
    base::Instant now{std::chrono::seconds(1000)};
    std::uint64_t bytes = 0;
    base::TcpStatistics tcp;
    base::Random random{1};
};

}  // namespace

TEST_SUITE("router.link_quality") {
    TEST_CASE("the kernel is blamed only on a long path, and only if it has slowed the link") {
        base::TcpStatistics tcp{.segments = 10'000,
                                .round_trip_min = std::chrono::milliseconds(100),
                                .busy_time = std::chrono::seconds(10),
                                .bbr = base::TcpStatistics::Bbr::refused};
        CHECK_FALSE(needs_bbr(tcp));
        CHECK_FALSE(needs_larger_send_buffer(tcp));
        tcp.retransmitted = 50;
        tcp.buffer_limited_time = std::chrono::seconds(5);
        CHECK(needs_bbr(tcp));
        CHECK(needs_larger_send_buffer(tcp));
        base::TcpStatistics turned_off = tcp;
        turned_off.bbr = base::TcpStatistics::Bbr::unasked;
        CHECK_FALSE(needs_bbr(turned_off));
        tcp.round_trip_min = std::chrono::milliseconds(1);
        CHECK_FALSE(needs_bbr(tcp));
        CHECK_FALSE(needs_larger_send_buffer(tcp));
    }

    TEST_CASE("the penalty grows with the delay, up to a bound") {
        for (const auto& [round_trip_ms, penalty] :
             {std::pair{1, 0}, {24, 0}, {30, 1}, {80, 3}, {200, 8}, {5'000, 8}}) {
            SampledLink link;
            link.pass(4, round_trip_ms);
            CHECK(link.quality.penalty() == penalty);
        }
    }

    TEST_CASE("a short rise changes nothing, and neither does a delay around a step") {
        SampledLink link;
        link.pass(5, 1);
        link.pass(3, 400);
        CHECK(link.quality.penalty() == 0);
        link.pass(1, 1);
        link.pass(4, 51);
        CHECK(link.quality.penalty() == 2);
        link.pass(10, 45);
        CHECK(link.quality.penalty() == 2);
        link.pass(1, 39);
        CHECK(link.quality.penalty() == 1);
    }

    TEST_CASE("the queue and the loss of our own load don't count") {
        SampledLink link;
        link.pass(5, 10);
        link.pass(100, 300, 10, 100'000);
        CHECK(link.quality.penalty() == 0);
    }

    TEST_CASE("a far link has its penalty, even if it is loaded from the start") {
        SampledLink link;
        link.pass(4, 300, 0, 100'000);
        CHECK(link.quality.penalty() == 8);
    }

    TEST_CASE("heavy loss counts until it has ended, and 1 % doesn't") {
        SampledLink link;
        link.pass(60, 1, 1);
        CHECK(link.quality.penalty() == 0);
        link.pass(15, 1, 10);
        for (int second = 0; second < 100; ++second) {
            link.pass(1, 1, 10);
            REQUIRE(link.quality.loss_penalty() == LinkQuality::lossy_penalty);
        }
        link.pass(15, 1);
        CHECK(link.quality.penalty() == 0);
    }
}

}  // namespace jetway::router
