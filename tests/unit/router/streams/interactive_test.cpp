// A stream of small queries beside a copy.
#include <doctest/doctest.h>

#include "tests/unit/router/streams/pair.h"

namespace jetway::streams::testing {

namespace {

struct SharedLink : Pair {
    SharedLink(std::int64_t mbit_per_second, Duration round_trip) : mbit(mbit_per_second) {
        mesh.way = [this, round_trip](const Message& message) {
            if (message.machine != "a") {
                return std::vector{round_trip / 2};
            }
            free_at = std::max(free_at, mesh.now);
            longest_wait = std::max(longest_wait, free_at - mesh.now);
            free_at += time_of(message.bytes.size());
            return std::vector{free_at - mesh.now + round_trip / 2};
        };
        open();
        queries = a.id;
        mesh.run(2 * round_trip);
        open();
        mesh.run(2 * round_trip);
    }

    Duration time_of(std::uint64_t bytes) const {
        return static_cast<std::int64_t>(bytes) * Duration(8us) / mbit;
    }

    // Returns the share of the link's rate that has reached `b`.
    double copy(Duration time, std::string_view query = {}) {
        const std::uint64_t before = b.streams().counters().bytes_received;
        longest_wait = {};
        for (const Instant end = mesh.now + time; mesh.now < end;) {
            while (a.streams().room(a.id) > 0) {
                a.streams().send(a.id, *block, &block);
            }
            a.streams().send(queries, base::as_bytes(query), nullptr);
            mesh.run(1ms);
            b.received.clear();
        }
        return 1.0 * time_of(b.streams().counters().bytes_received - before) / time;
    }

    std::int64_t mbit;
    StreamId queries = 0;
    Instant free_at{};
    Duration longest_wait{};
    std::shared_ptr<base::Bytes> block = std::make_shared<base::Bytes>(std::size_t{256} << 10U);
};

}  // namespace

TEST_SUITE("streams.interactive") {
    TEST_CASE("on a fast network, a copy keeps its queue short only while there are queries") {
        SharedLink link(1'000, 100us);
        link.copy(50ms);
        link.copy(20ms, "?");
        CHECK(link.copy(50ms, "?") > 0.9);
        CHECK(link.longest_wait / 1us < 1'000);
        link.copy(50ms);
        CHECK(link.longest_wait / 1us > 3'000);
    }

    TEST_CASE("a copy beside queries fills a long link") {
        for (const Duration round_trip : {1ms, 5ms, 30ms, 100ms}) {
            INFO((round_trip / 1ms), " ms");
            SharedLink link(round_trip < 10ms ? 1'000 : 50, round_trip);
            link.copy(20 * round_trip, "?");
            CHECK(link.copy(20 * round_trip, "?") > 0.9);
        }
    }
}

}  // namespace jetway::streams::testing
