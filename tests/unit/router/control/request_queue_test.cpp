#include "router/control/request_queue.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "router/control/rows.h"

namespace jetway::router {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

const base::Instant start{seconds(100)};

// A queue whose answers take as long as the test says.
struct Counter {
    Counter() {
        queue.set_clock([this] { return clock; });
    }

    bool ask(const std::string& peer, const std::string& source, base::Duration takes = {}) {
        return !queue.add(
            {peer, source},
            [this, source, takes] {
                clock += takes;
                answered += source + " ";
                return std::size_t{0};
            },
            start);
    }
    // Uses up all the time that there is.
    void exhaust() {
        ask("long", "long", seconds(10));
        turn(start);
    }
    // Runs one turn at that time, and returns whose requests were answered.
    std::string turn(base::Instant now) {
        clock = std::max(clock, now);
        queue.run(now);
        return std::exchange(answered, {});
    }

    base::Instant clock = start;
    std::string answered;
    RequestQueue queue;
};

}  // namespace

TEST_SUITE("router.request_queue") {
    TEST_CASE("peers take turns, and so do the sources of a peer") {
        Counter counter;
        for (const char* source : {"a1", "a1", "a1", "a2"}) {
            CHECK(counter.ask("a", source));
        }
        CHECK(counter.ask("b", "b1"));
        CHECK(counter.ask("b", "b1"));
        CHECK(counter.turn(start) == "a1 b1 a2 b1 a1 a1 ");
        CHECK(counter.queue.waiting() == 0);
        CHECK(counter.queue.next_deadline() == base::never);
    }

    TEST_CASE("a source, a peer and all peers together have a bound each") {
        Counter counter;
        counter.exhaust();
        std::size_t taken = 0;
        while (counter.ask("a", "a1")) {
            ++taken;
        }
        CHECK(taken == RequestQueue::most_of_source);
        for (int source = 2; counter.ask("a", "a" + std::to_string(source));) {
            source += ++taken % RequestQueue::most_of_source == 0 ? 1 : 0;
        }
        CHECK(taken == RequestQueue::most_of_peer);
        CHECK(counter.ask("b", "b1"));
        ++taken;
        for (int source = 0; counter.ask("c" + std::to_string(source / 9), std::to_string(source));
             ++source) {
            ++taken;
        }
        CHECK(taken == RequestQueue::most);
        CHECK(counter.queue.counters().refused == 3);
        counter.turn(start + seconds(300));
        CHECK(counter.ask("a", "a1"));
    }

    TEST_CASE("while there is time, nothing is refused") {
        Counter counter;
        for (std::size_t i = 0; i < 2 * RequestQueue::most_of_source; ++i) {
            CHECK(counter.ask("a", "a1"));
        }
    }

    TEST_CASE("the refusal names who has asked too much") {
        Counter counter;
        counter.exhaust();
        const auto refusal = [&](const std::string& source) {
            return counter.queue
                .add(
                    {"user 7", source}, [] { return std::size_t{0}; }, start)
                .value_or("");
        };
        while (refusal("client-1@a").empty()) {
        }
        CHECK(refusal("client-1@a").find("of client-1@a wait") != std::string::npos);
        for (int i = 0; refusal(std::to_string(i)).empty(); ++i) {
        }
        CHECK(refusal("client-2@a").find("of user 7 wait") != std::string::npos);
    }

    TEST_CASE("a turn ends after some milliseconds, and the rest waits for the next one") {
        Counter counter;
        for (int i = 0; i < 4; ++i) {
            counter.ask("a", std::to_string(i), milliseconds(3));
        }
        CHECK(counter.turn(start) == "0 1 ");
        CHECK(counter.turn(start) == "");
        REQUIRE(counter.queue.next_deadline() > start);
        REQUIRE(counter.queue.next_deadline() < start + milliseconds(1));
        CHECK(counter.turn(counter.queue.next_deadline()) == "2 3 ");
    }

    TEST_CASE("over a longer time, answers take a twentieth of it") {
        Counter counter;
        base::Instant now = start;
        std::size_t answers = 0;
        while (now < start + seconds(20)) {
            while (counter.ask("a", "flood", milliseconds(2))) {
            }
            answers += counter.turn(now).size() / std::string("flood ").size();
            now = std::max(counter.clock, counter.queue.next_deadline());
        }
        CHECK(milliseconds(2) * answers <= seconds(1) + TimeShare::most_saved + milliseconds(2));
        CHECK(milliseconds(2) * answers >= seconds(1));
        // Another peer waits for one answer at most.
        CHECK(counter.ask("b", "quick"));
        std::string answered;
        for (int turns = 0; turns < 2 && answered.find("quick") == std::string::npos; ++turns) {
            answered = counter.turn(std::max(counter.clock, counter.queue.next_deadline()));
        }
        CHECK(answered.find("quick") != std::string::npos);
    }

    TEST_CASE("long answers cost more than short ones, also without a clock") {
        RequestQueue queue;
        for (int i = 0; i < 3; ++i) {
            queue.add(
                {"a", "a1"}, [] { return std::size_t{1'000'000}; }, start);
        }
        queue.run(start);
        CHECK(queue.waiting() == 2);
    }
}

TEST_SUITE("router.time_share") {
    TEST_CASE("over a longer time, each owner gets its part, and idle ones are forgotten") {
        TimeShares shares(50);
        base::Duration one{};
        for (base::Instant now = start; now < start + seconds(100); now += milliseconds(1)) {
            TimeShare& share = shares.of("one", now);
            while (share.has_time(now)) {
                share.spend(std::chrono::microseconds(300));
                one += std::chrono::microseconds(300);
            }
        }
        CHECK(one >= seconds(2));
        CHECK(one <= seconds(2) + TimeShare::most_saved + milliseconds(1));
        const base::Instant now = start + seconds(100);
        CHECK(shares.of("one", now).is_used_up());
        for (std::size_t i = 0; i < 2 * TimeShares::most; ++i) {
            CHECK_FALSE(shares.of(std::to_string(i), now).is_used_up());
        }
        CHECK(shares.of("one", now).is_used_up());
    }
}

TEST_SUITE("router.rows") {
    TEST_CASE("an answer is the same as if it were written by nlohmann::json") {
        using Json = nlohmann::ordered_json;
        const std::string long_text(300, 'x');
        Rows inner;
        inner.add_value("one");
        inner.add_value(std::uint32_t{70'000});
        Rows rows;
        rows.add_by("b", "name", "b", "hops", -1, "up", true, "none", nullptr);
        rows.add_by("a", "name", long_text, "list", inner, "map", map_of("x", 1U));
        rows.add_by("b", "name", std::string_view("c"));
        Rows empty;
        const Json expected = {
            {"schema", "s"},
            {"rows",
             {{{"name", long_text}, {"list", {"one", 70'000}}, {"map", {{"x", 1}}}},
              {{"name", "b"}, {"hops", -1}, {"up", true}, {"none", nullptr}},
              {{"name", "c"}}}},
            {"empty", Json::array()}};
        CHECK(packed({{"schema", "s"}}, {{"rows", &rows}, {"empty", &empty}}) ==
              Json::to_msgpack(expected));
    }
}

}  // namespace jetway::router
