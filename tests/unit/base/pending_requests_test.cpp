#include "base/pending_requests.h"

#include <doctest/doctest.h>

#include <string>

using namespace jetway;
using base::Instant;

namespace {

Instant at(int seconds) {
    return Instant() + std::chrono::seconds(seconds);
}

}  // namespace

TEST_SUITE_BEGIN("base.pending_requests");

TEST_CASE("the earliest deadline is due first, and stays due until it is changed") {
    base::Deadlines<std::string> deadlines;
    Instant first = base::never;
    Instant second = base::never;
    CHECK(deadlines.next() == base::never);
    CHECK(deadlines.due(base::never) == nullptr);

    deadlines.set("first", first, at(5));
    deadlines.set("second", second, at(3));
    CHECK(deadlines.next() == at(3));
    CHECK(deadlines.due(at(2)) == nullptr);
    REQUIRE(deadlines.due(at(3)) != nullptr);
    CHECK(*deadlines.due(at(9)) == "second");

    deadlines.set("second", second, at(7));
    CHECK(*deadlines.due(at(9)) == "first");
    deadlines.set("first", first, base::never);
    CHECK(*deadlines.due(at(9)) == "second");
    deadlines.set("second", second, base::never);
    CHECK(deadlines.empty());
}

TEST_CASE("a request is taken once, by its answer or by its deadline") {
    base::PendingRequests<std::string> pending;
    const std::uint64_t one = pending.add(at(5), "one");
    const std::uint64_t two = pending.add(at(3), "two");
    const std::uint64_t three = pending.add(base::never, "three");
    CHECK(pending.ids() == std::vector{one, two, three});
    CHECK(pending.next_deadline() == at(3));

    CHECK(pending.take(one) == "one");
    CHECK_FALSE(pending.take(one).has_value());
    CHECK(pending.was_used(one));
    CHECK_FALSE(pending.contains(one));

    CHECK(pending.due(at(2)) == 0);
    CHECK(pending.due(at(3)) == two);
    CHECK(pending.take(two) == "two");
    CHECK(pending.due(at(100)) == 0);
    CHECK(pending.size() == 1);
}

TEST_CASE("a deadline can be moved, and ids are not used again") {
    base::PendingRequests<int> pending(100);
    CHECK_FALSE(pending.was_used(100));
    const std::uint64_t id = pending.add(at(3), 1);
    CHECK(id == 100);
    pending.set_deadline(id, at(8));
    CHECK(pending.due(at(3)) == 0);
    CHECK(pending.due(at(8)) == id);
    pending.clear();
    CHECK(pending.next_deadline() == base::never);
    CHECK(pending.add(at(3), 2) == 101);
    CHECK_FALSE(pending.was_used(102));
}

TEST_SUITE_END();
