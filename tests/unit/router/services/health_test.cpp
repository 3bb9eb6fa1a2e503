#include "router/services/health.h"

#include <doctest/doctest.h>

#include <vector>

using namespace jetway;
using namespace std::chrono_literals;
using services::Health;
using Begins = Health::Begins;
using Change = Health::Change;

namespace {

constexpr base::Instant start{};

// Probes at the deadline, and ends the probe at once with this result. Returns the time.
base::Instant probe(Health& health, bool good, Change expected) {
    const base::Instant now = health.next_deadline();
    REQUIRE(health.probe_due(now));
    REQUIRE_FALSE(health.probe_due(now - 1ns));
    health.begin_probe(now);
    CHECK(health.on_probe(good, now) == expected);
    return now;
}

}  // namespace

TEST_SUITE("services.health") {
    TEST_CASE("an instance is probed at once, then every `interval`") {
        Health health({}, start, Begins::up);
        CHECK(health.usable());
        CHECK(probe(health, true, Change::none) == start);
        CHECK(probe(health, true, Change::none) == start + 30s);
        CHECK(probe(health, true, Change::none) == start + 60s);
    }

    TEST_CASE("a new instance is used after its first good probe") {
        Health health({}, start, Begins::out);
        CHECK_FALSE(health.usable());
        probe(health, false, Change::none);
        probe(health, true, Change::back);
        CHECK(health.usable());
    }

    TEST_CASE("three failures in a row take it out, and one success between them doesn't") {
        Health health({}, start, Begins::up);
        CHECK(health.on_failure(start) == Change::none);
        CHECK(health.on_failure(start) == Change::none);
        CHECK(health.on_success(start) == Change::none);
        CHECK(health.on_failure(start) == Change::none);
        CHECK(health.on_failure(start) == Change::none);
        CHECK(health.usable());
        CHECK(health.on_failure(start) == Change::out);
        CHECK_FALSE(health.usable());
        CHECK(health.on_failure(start) == Change::none);
    }

    TEST_CASE("a refused connection takes it out at once") {
        Health health({}, start, Begins::up);
        CHECK(health.on_refused(start) == Change::out);
        CHECK_FALSE(health.usable());
        CHECK(health.on_refused(start) == Change::none);
    }

    TEST_CASE("two good probes in a row bring it back, and no request does") {
        Health health({}, start, Begins::up);
        health.on_refused(start);
        CHECK(health.on_success(start) == Change::none);
        probe(health, true, Change::none);
        probe(health, false, Change::none);
        probe(health, true, Change::none);
        CHECK_FALSE(health.usable());
        probe(health, true, Change::back);
        CHECK(health.usable());
    }

    TEST_CASE(
        "after a failure it is probed every second, and while it is out more and more rarely") {
        Health health({.interval = 5s}, start, Begins::up);
        base::Instant last = probe(health, false, Change::none);
        std::vector<base::Duration> distances;
        for (int i = 0; i < 7; ++i) {
            const base::Instant now = probe(health, false, i == 1 ? Change::out : Change::none);
            distances.push_back(now - last);
            last = now;
        }
        CHECK(distances == std::vector<base::Duration>{1s, 1s, 1s, 2s, 4s, 5s, 5s});
        last = probe(health, true, Change::none);
        CHECK(probe(health, true, Change::back) == last + 1s);
        CHECK(health.next_deadline() == last + 1s + 5s);
    }

    TEST_CASE("a failed request has it probed soon") {
        Health health({}, start, Begins::up);
        probe(health, true, Change::none);
        health.on_failure(start + 1s);
        CHECK(health.next_deadline() == start + 2s);
    }

    TEST_CASE("a probe that isn't answered in time has failed, and its late answer says nothing") {
        Health health({.timeout = 2s, .unhealthy = 1}, start, Begins::up);
        health.begin_probe(start);
        CHECK_FALSE(health.probe_due(start + 10s));
        CHECK(health.next_deadline() == start + 2s);
        CHECK(health.on_deadline(start + 2s - 1ns) == Change::none);
        CHECK(health.on_deadline(start + 2s) == Change::out);
        CHECK(health.on_probe(true, start + 3s) == Change::none);
        CHECK(health.next_deadline() == start + 2s);  // a second after the last one began, or now
    }

    TEST_CASE("a failure while a probe is under way leaves the probe its time") {
        Health health({}, start, Begins::up);
        health.begin_probe(start);
        health.on_failure(start + 100ms);
        CHECK(health.next_deadline() == start + 5s);
    }

    TEST_CASE("a deadline that has passed without a probe under way changes nothing") {
        Health health({}, start, Begins::up);
        CHECK(health.on_deadline(start + 100s) == Change::none);
        CHECK(health.usable());
        CHECK(health.probe_due(start + 100s));
    }

    TEST_CASE("with another check it is probed at once") {
        Health health({}, start, Begins::up);
        probe(health, true, Change::none);
        health.set_check({});
        CHECK(health.next_deadline() == start + 30s);
        health.set_check({.interval = 10s});
        CHECK(health.probe_due(start));
        CHECK(health.usable());
    }
}
