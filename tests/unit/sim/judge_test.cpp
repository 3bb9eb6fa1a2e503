#include "sim/checks/judge.h"

#include <doctest/doctest.h>

#include "sim/checks/breaker_reasons.h"

namespace jetway::sim {

namespace {

// A judge of a joined mesh in which machine 1 has sent a job to machine 2.
struct Court {
    static Plan joined_plan() {
        base::Random random(1);
        Plan made = draw_plan(random, 4, 4, Network::Kind::joined, {Work::pool_jobs});
        made.pool = {};
        return made;
    }

    Court() { timeline.on_recovered(world.now()); }
    void add(Fault fault, Effect effect, HostId host) {
        timeline.add({.fault = fault, .effect = effect, .host = host}, world.now()).end =
            world.now() + std::chrono::seconds(1);
    }

    Plan plan = joined_plan();
    World world{plan.topology, plan.options, 1};
    Timeline timeline;
    PathLog paths{world};
    Judge judge{plan, world, timeline, paths, {}};
    Failure job{.what = "the job",
                .error = {"link-lost", ""},
                .client = Failure::Client::library,
                .sent = world.now(),
                .ended = world.now(),
                .caller = 1,
                .receiver = 1,
                .instances = {{2}},
                .is_job = true,
                .began = world.now(),
                .ran_at = 2};
};

}  // namespace

TEST_SUITE("sim.judge") {
    TEST_CASE("a single fault excuses only what the manual predicts") {
        for (const HostId victim : {2U, 3U}) {
            Court court;
            court.add(Fault::crash, Effect::kill, victim);
            court.judge.on_failure(court.job);
            CHECK(court.judge.violation().empty() == (victim == court.job.ran_at));
            CHECK(!court.judge.is_unsafe());
        }
    }

    TEST_CASE_FIXTURE(Court, "short timeouts don't excuse a job's loss in a shorter outage") {
        plan.has_short_timeouts = true;
        plan.options.terminal.dead_after = std::chrono::seconds(2);
        add(Fault::pause, Effect::stall, 2);
        judge.on_failure(job);
        CHECK(judge.violation() != "");
    }

    TEST_CASE_FIXTURE(Court, "under overlapping faults") {
        add(Fault::crash, Effect::kill, 2);
        add(Fault::crash, Effect::kill, 3);
        SUBCASE("a failure is counted") {
            judge.on_success(job);
            judge.on_failure(job);
            CHECK(judge.violation() == "");
            CHECK(judge.overlaps().failed_percent() == 50);
        }
        SUBCASE("a job with reruns left must be answered") {
            job.has_reruns = true;
            judge.on_failure(job);
            CHECK(judge.violation() != "");
        }
        SUBCASE("every job needs an outcome") {
            job.error = {};
            judge.on_failure(job);
            CHECK(judge.violation() != "");
        }
        SUBCASE("a second outcome is unsafe, also with a low hop limit, and is reported first") {
            plan.options.hop_limit = 2;
            judge.fail("a call has failed");
            judge.on_second_outcome(job);
            CHECK(judge.is_unsafe());
            CHECK(judge.violation().starts_with("the job has a second outcome"));
        }
    }

    TEST_CASE("an old failure is no reason for a breaker") {
        const auto call_at = [](int second) {
            const base::Instant at = base::Instant() + std::chrono::seconds(second);
            return Ledger::Entry{.destination = "s0", .at = at, .last_news = at};
        };
        BreakerReasons reasons;
        reasons.add(call_at(0), std::chrono::seconds(30), true);
        CHECK(!reasons.explains(call_at(29)));
        CHECK(reasons.explains(call_at(31)));
        CHECK(!reasons.explains(call_at(81)));
    }

    TEST_CASE("plans draw the pools that the manual teaches") {
        std::string all;
        for (std::uint64_t seed = 1; seed <= 200; ++seed) {
            base::Random random(seed);
            all += draw_plan(random, 3, 30, {}, {}).what;
        }
        for (const std::string_view drawn : {"confined", "reruns=1,", "reruns=2", "reruns=3",
                                             "run_timeout", "lost_after", "fatal-input"}) {
            CHECK_MESSAGE(all.find(drawn) != std::string::npos, drawn);
        }
    }
}

}  // namespace jetway::sim
