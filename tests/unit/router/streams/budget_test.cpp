#include "router/streams/budget.h"

#include <doctest/doctest.h>

#include "router/streams/idle_budgets.h"

namespace jetway::streams::testing {

using namespace std::chrono_literals;

// slow_links_test.cpp tests it with streams.
TEST_SUITE("streams.budget") {
    Budget measured(base::Instant now) {
        Budget budget;
        budget.begin_round(0, now - 10ms);
        budget.end_round(0, now);
        return budget;
    }

    TEST_CASE("a loss halves it once, however much was lost at the same time") {
        base::Instant now{1'000s};
        Budget budget = measured(now);
        budget.on_loss(now);
        budget.on_loss(now + 1ms);
        CHECK(budget.bytes() == Budget::first / 2);
        for (int i = 1; i < 10; ++i) {
            budget.on_loss(now + i * 20ms);
        }
        CHECK(budget.bytes() == Budget::least);
    }

    TEST_CASE("it doesn't change while it isn't used") {
        base::Instant now{1'000s};
        Budget budget = measured(now);
        for (int i = 0; i < 1'000; ++i) {
            budget.begin_round(1'000, now);
            now += 10ms;
            budget.on_received(1'000, 2'000, now);
            budget.end_round(1'000, now);
        }
        CHECK(budget.bytes() == Budget::first);
    }

    TEST_CASE("bulk in both directions doubles it, with BBR and without an interactive stream") {
        for (const bool has_bbr : {false, true}) {
            for (const std::size_t reverse_bytes : {0U, 100'000U}) {
                const base::Instant now{1'000s};
                Budget budget = measured(now);
                budget.set_limits({.has_bbr = has_bbr}, 0);
                budget.begin_round(1'000, now);
                budget.on_reverse_traffic(reverse_bytes);
                budget.end_round(1'000, now + 10ms);
                CHECK(budget.allows_more(budget.bytes()) == (has_bbr && reverse_bytes > 0));
                budget.on_interactive(now + 10ms);
                CHECK_FALSE(budget.allows_more(budget.bytes()));
            }
        }
    }

    TEST_CASE("beside steady requests, bulk in both directions gets less, and more again afterwards") {
        base::Instant now{1'000s};
        Budget budget = measured(now);
        std::uint64_t envelopes = 0;
        const auto run_rounds = [&](int count, std::uint64_t envelopes_in_each) {
            for (int i = 0; i < count; ++i) {
                budget.set_limits({.has_bbr = true, .envelopes = envelopes += envelopes_in_each}, 0);
                budget.begin_round(1'000, now);
                budget.on_reverse_traffic(100'000);
                budget.on_received(100'000, budget.bytes(), now += 10ms);
                budget.end_round(1'000, now);
            }
        };
        run_rounds(8, 0);
        run_rounds(1, 5);
        CHECK(budget.allows_more(budget.bytes()));
        run_rounds(4, 1);
        CHECK_FALSE(budget.allows_more(budget.bytes() - 1));
        run_rounds(8, 0);
        CHECK(budget.allows_more(budget.bytes()));
    }

    TEST_CASE("pieces are large only on a fast path that is known to take them") {
        const base::Instant now{1'000s};
        Budget budget = measured(now);
        budget.set_limits({.piece_bytes_max = 100'000}, 0);
        CHECK(budget.piece_bytes() == 2'048);
        budget.begin_round(4'000'000, now);
        budget.on_received(4'000'000, 4'000'000, now + 10ms);
        CHECK(budget.piece_bytes() == 100'000);
        budget.set_limits({}, 0);
        CHECK(budget.piece_bytes() == 65'536);
    }

    TEST_CASE("budgets without streams are kept for a while, and not too many") {
        const base::Instant now{1'000s};
        IdleBudgets idle;
        for (std::size_t i = 0; i <= IdleBudgets::machines_max; ++i) {
            idle.keep(std::to_string(i), measured(now), now + i * 1us);
        }
        CHECK(idle.take("0", now).round_trip() == 0ms);
        CHECK(idle.take("1", now).round_trip() == 10ms);
        CHECK(idle.take("2", now + 2 * IdleBudgets::lifetime).round_trip() == 0ms);
    }
}

}  // namespace jetway::streams::testing
