#include "router/services/prober.h"

#include <doctest/doctest.h>

using namespace std::chrono_literals;

namespace jetway::services::testing {

namespace {

using Outcome = ProbeOutcome;

constexpr base::Instant first_second{1000s};
const Check defaults{};
constexpr auto up = Health::Begins::up;

}  // namespace

TEST_SUITE("services.prober") {
    TEST_CASE("clients are due in the order of their deadlines, first a PING, then its end") {
        Prober<ClientId> prober;
        prober.add(1, defaults, first_second, up);
        prober.add(2, defaults, first_second + 1s, up);
        prober.add(1, defaults, first_second + 9s, up);  // already known
        CHECK(prober.next_deadline() == first_second);
        CHECK_FALSE(prober.due(first_second - 1ns));
        const base::Instant first = prober.next_deadline();
        REQUIRE(prober.due(first));
        CHECK(prober.due(first)->id == 1);
        CHECK_FALSE(prober.due(first)->begun);
        prober.begin(1, defaults, first);
        CHECK(prober.unanswered() == std::vector<services::ClientId>{1});
        CHECK(prober.next_deadline() == first + 1s);
        prober.begin(2, defaults, first + 1s);
        CHECK(prober.due(first + defaults.timeout)->id == 1);
        CHECK(prober.due(first + defaults.timeout)->begun == first);
        CHECK(prober.end(1, Outcome::answered, first + 10ms) == Health::Change::none);
        CHECK(prober.unanswered() == std::vector<services::ClientId>{2});
    }

    TEST_CASE("an answer without a PING, or for a client that is gone, means nothing") {
        Prober<ClientId> prober;
        prober.add(1, defaults, first_second, up);
        for (int i = 0; i < 5; ++i) {
            CHECK(prober.end(1, Outcome::answered, first_second) == Health::Change::none);
        }
        prober.begin(1, defaults, first_second);
        prober.remove(1);
        prober.remove(1);
        CHECK(prober.end(1, Outcome::silent, first_second) == Health::Change::none);
        CHECK(prober.next_deadline() == base::never);
    }

    TEST_CASE("an excused silence keeps a client in, and doesn't bring it back") {
        Prober<ClientId> prober;
        prober.add(1, defaults, first_second, up);
        const auto probe = [&](Outcome outcome) {
            const base::Instant now = prober.next_deadline();
            prober.begin(1, defaults, now);
            return prober.end(1, outcome, now);
        };
        for (int i = 0; i < 10; ++i) {
            CHECK(probe(Outcome::excused) == Health::Change::none);
        }
        CHECK(probe(Outcome::silent) == Health::Change::none);
        CHECK(probe(Outcome::silent) == Health::Change::none);
        CHECK(probe(Outcome::silent) == Health::Change::out);
        for (int i = 0; i < 10; ++i) {
            CHECK(probe(Outcome::excused) == Health::Change::none);
        }
        CHECK(probe(Outcome::answered) == Health::Change::none);
        CHECK(probe(Outcome::answered) == Health::Change::back);
    }
}

}  // namespace jetway::services::testing
