#include "router/services/breaker.h"

#include <doctest/doctest.h>

using namespace jetway;
using namespace std::chrono_literals;
using services::BreakerRules;
using services::Breakers;
using services::parse_breaker;
using State = Breakers::State;

namespace {

constexpr base::Instant noon{1000s};
constexpr std::uint64_t first = 1;
constexpr std::uint64_t second = 2;

// Failures that two callers see in turn. True if the last of them opens the breaker.
bool fail(Breakers& breakers, std::uint64_t instance, int times, base::Instant now,
          const BreakerRules& rules = {.errors = 5}, std::size_t known = 4) {
    bool opened = false;
    for (int i = 0; i < times; ++i) {
        opened =
            breakers.failed(instance, 10 + static_cast<std::uint64_t>(i % 2), rules, known, now);
    }
    return opened;
}

}  // namespace

TEST_SUITE("services.breaker") {
    TEST_CASE("it opens after five failures in a row, then lets one request try") {
        Breakers breakers;
        CHECK_FALSE(fail(breakers, first, 4, noon));
        CHECK(breakers.state(first, noon) == State::closed);
        CHECK(fail(breakers, first, 1, noon));
        CHECK(breakers.blocks(first, noon + 30s - 1ns));
        CHECK(breakers.state(first, noon + 30s) == State::half_open);
        CHECK_FALSE(breakers.blocks(first, noon + 30s));
        breakers.took(first, noon + 30s);
        CHECK(breakers.blocks(first, noon + 30s));  // others wait for its result
        breakers.succeeded(first, noon + 31s);
        CHECK(breakers.state(first, noon + 31s) == State::closed);
        CHECK(breakers.empty());
    }

    TEST_CASE("after a failed try it stays open for longer, up to ten times as long") {
        Breakers breakers;
        fail(breakers, first, 5, noon);
        base::Instant now = noon + 30s;
        for (const int times : {2, 3, 4, 5, 6, 7, 8, 9, 10, 10, 10}) {
            INFO(times);
            breakers.took(first, now);
            CHECK(fail(breakers, first, 1, now));
            CHECK(breakers.blocks(first, now + times * 30s - 1ns));
            now += times * 30s;
            CHECK_FALSE(breakers.blocks(first, now));
        }
    }

    TEST_CASE("a success or a long pause ends a row of failures") {
        Breakers breakers;
        fail(breakers, first, 4, noon);
        breakers.succeeded(first, noon);
        CHECK_FALSE(fail(breakers, first, 4, noon));
        CHECK_FALSE(fail(breakers, first, 4, noon + 11s));
        CHECK(fail(breakers, first, 1, noon + 12s));
    }

    TEST_CASE("the only caller opens it") {
        Breakers breakers;
        breakers.succeeded(first, noon - 11s, 11);
        breakers.succeeded(second, noon, 11);
        breakers.succeeded(first, noon, 10);
        CHECK_FALSE(breakers.failed(first, 10, {.errors = 2}, 4, noon));
        CHECK(breakers.failed(first, 10, {.errors = 2}, 4, noon));
    }

    TEST_CASE("one caller alone can't open it while it serves another") {
        Breakers breakers;
        breakers.succeeded(first, noon, 11);
        breakers.succeeded(first, noon, 10);
        breakers.succeeded(first, noon, 10);
        for (int i = 0; i < 100; ++i) {
            CHECK_FALSE(breakers.failed(first, 10, {.errors = 5}, 4, noon));
        }
        CHECK(breakers.failed(first, 11, {.errors = 5}, 4, noon));
    }

    TEST_CASE("an answer from before it opened doesn't close it") {
        Breakers breakers;
        fail(breakers, first, 5, noon);
        breakers.succeeded(first, noon + 1s);
        CHECK(breakers.blocks(first, noon + 1s));
    }

    TEST_CASE("at most `max_ejected` of the instances are open, and never the last one") {
        Breakers breakers;
        CHECK_FALSE(fail(breakers, first, 9, noon, {.errors = 5}, 1));
        CHECK(fail(breakers, first, 1, noon, {.errors = 5}, 2));
        CHECK_FALSE(fail(breakers, second, 9, noon, {.errors = 5}, 3));
        CHECK(fail(breakers, second, 1, noon, {.errors = 5}, 4));
        CHECK_FALSE(fail(breakers, 3, 9, noon, {.errors = 5, .max_ejected = 100}, 3));
    }

    TEST_CASE("rules are written as they are read") {
        CHECK(parse_breaker("")->on() == false);
        CHECK(parse_breaker("eject:1m")->text() ==
              "errors:5,interval:10s,eject:1m,max_ejected:50%");
        const BreakerRules rules =
            *parse_breaker("errors:2,interval:1s,max_ejected:100%,connections:9,requests:8");
        CHECK(*parse_breaker(rules.text()) == rules);
        CHECK(rules.connections == 9);
        CHECK(rules.is_full(8));
        for (const char* wrong : {"errors:0", "errors", "eject:0s", "max_ejected:50", "x:1"}) {
            INFO(wrong);
            CHECK(parse_breaker(wrong).error().detail.find("a breaker is") == 0);
        }
    }
}
