#include "terminal/liveness.h"

#include <doctest/doctest.h>

namespace jetway::terminal {

namespace {

// A peer that answers every PING after `round_trip`.
struct Pinger {
    explicit Pinger(const Options& given = {}, bool peer_idles = true) : options(given) {
        liveness.on_hello(peer_idles, false, now);
    }

    void exchange(base::Duration round_trip) {
        now = std::max(now, liveness.ping_at());
        const std::uint8_t value = liveness.on_ping_sent(now);
        liveness.on_sent(now);
        now += round_trip;
        liveness.on_heard(now);
        liveness.on_pong({&value, 1}, now);
    }
    int pings_in(base::Duration time, base::Duration round_trip = std::chrono::milliseconds(1)) {
        int pings = 0;
        for (const base::Instant end = now + time; liveness.ping_at() < end; ++pings) {
            exchange(round_trip);
        }
        return pings;
    }

    Options options;
    base::Instant now{std::chrono::seconds(1000)};
    Liveness liveness{options, now};
};

}  // namespace

TEST_SUITE("terminal.liveness") {
    using std::chrono::milliseconds;
    using std::chrono::seconds;

    TEST_CASE("two routers that both propose it ping rarely, and still wait for the answer") {
        Pinger link({.idle_interval = seconds(20)});
        link.pings_in(seconds(30));
        CHECK(link.pings_in(seconds(100)) == 20);
        link.liveness.on_idle_proposal(20'000, true);
        CHECK(link.pings_in(seconds(100)) == 5);
        link.liveness.on_idle_proposal(3'600'000, true);
        const base::Instant heard = link.now;
        const base::Instant asked = link.liveness.ping_at();
        CHECK(asked - heard > seconds(49));
        CHECK(asked - heard <= seconds(50));
        CHECK(link.liveness.dead_at() > asked);
        link.liveness.on_ping_sent(asked);
        CHECK(link.liveness.suspect_at() == asked + seconds(3));
        CHECK(link.liveness.dead_at() == asked + seconds(10));
    }

    TEST_CASE("an idle link pings every 5 s, and at once when it is used") {
        Pinger link;
        link.pings_in(seconds(10));
        CHECK(link.pings_in(seconds(60)) == 12);
        link.now += seconds(1);
        link.liveness.on_used(link.now);
        CHECK(link.liveness.ping_at() == link.now);
        CHECK(link.pings_in(seconds(2)) == 7);
    }

    TEST_CASE("the first use of a link with rare PINGs sets no deadline in the past") {
        Pinger link({.idle_interval = seconds(50)});
        link.liveness.on_idle_proposal(50'000, true);
        link.pings_in(seconds(100));
        link.now += seconds(30);
        SUBCASE("by an envelope") {
            link.liveness.on_used(link.now);
        }
        SUBCASE("by a stream on its second connection") {
            Liveness second(link.options, link.now);
            second.on_streamed(link.now);
            link.liveness.watch_streams_of(second);
        }
        CHECK(link.liveness.ping_at() == link.now);
    }

    TEST_CASE("a stream's first message costs one PING, a lone one none, and a run of them many") {
        Pinger link;
        link.pings_in(seconds(10));
        link.now += seconds(2);
        link.liveness.on_streamed(link.now);
        CHECK(link.liveness.ping_at() == link.now);
        CHECK(link.pings_in(seconds(4)) == 1);
        link.now += seconds(3);
        link.liveness.on_streamed(link.now);
        CHECK(link.liveness.ping_at() > link.now + seconds(1));
        link.now += milliseconds(300);  // the stream has got no answer, and asks again
        link.liveness.on_streamed(link.now);
        CHECK(link.liveness.ping_at() == link.now);
        for (int i = 0; i < 10; ++i) {
            link.liveness.on_streamed(link.now);
            link.exchange(milliseconds(1));
        }
        link.liveness.on_streamed(link.now);
        CHECK(link.pings_in(seconds(2)) == 6);
    }

    TEST_CASE("a link pings every 10 s while streams cross it, and rarely again afterwards") {
        Pinger link({.idle_interval = seconds(50)});
        link.liveness.on_idle_proposal(50'000, true);
        link.pings_in(seconds(100));
        link.liveness.on_streamed(link.now);
        link.liveness.watch_streams_of(link.liveness);
        CHECK(link.pings_in(seconds(65)) == 6);
        Liveness unanswered = link.liveness;
        unanswered.on_ping_sent(unanswered.ping_at());
        CHECK(unanswered.dead_at() == link.now + seconds(15));
        link.pings_in(seconds(30));
        CHECK(link.pings_in(seconds(101)) == 2);
    }

    TEST_CASE("a written `hello`, a short `dead_after` or a client keeps the PINGs fast") {
        Pinger written({.fixed = {.hello = true}});
        Pinger impatient({.dead_after = milliseconds(900)});
        Pinger client({}, false);
        for (Pinger* link : {&written, &impatient, &client}) {
            link->pings_in(seconds(10));
            CHECK(link->pings_in(seconds(30)) >= 99);
        }
    }

    TEST_CASE("the answer timeout follows the round trip") {
        Pinger lan;
        lan.pings_in(seconds(60));
        CHECK(lan.liveness.answer_timeout() == milliseconds(400));
        Pinger satellite;
        satellite.pings_in(seconds(120), milliseconds(600));
        CHECK(satellite.liveness.answer_timeout() >= milliseconds(2'000));
        CHECK(satellite.liveness.answer_timeout() < milliseconds(2'100));
    }

    TEST_CASE("one stall leaves the timeout as it is, and a slower path raises it") {
        Pinger link;
        link.pings_in(seconds(10));
        link.exchange(seconds(3));
        CHECK(link.liveness.answer_timeout() == milliseconds(400));
        link.exchange(seconds(3));
        CHECK(link.liveness.answer_timeout() > seconds(3));
    }
}

}  // namespace jetway::terminal
