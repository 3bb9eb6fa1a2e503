#include "sim/run.h"

#include <doctest/doctest.h>

#include "sim/plan.h"
#include "tests/unit/watchdog.h"

namespace jetway::sim {

TEST_SUITE("sim.run") {
    TEST_CASE("the same seed gives the same history, and another seed gives another") {
        for (const std::uint64_t seed : {7U, 58U, 449U}) {
            const Outcome once = run(seed, {.story = true});
            const Outcome again = run(seed, {.story = true});
            CHECK(once.fingerprint == again.fingerprint);
            CHECK(once.story == again.story);
            CHECK(once.events == again.events);
            CHECK(once.fingerprint != run(seed + 1, {}).fingerprint);
        }
    }

    TEST_CASE("watching changes nothing") {
        CHECK(run(58, {}).fingerprint == run(58, {.story = true}).fingerprint);
    }

    TEST_CASE("a run that needs an exemption fails without it") {
        const RunOptions small{.most_machines = 4, .works = {Work::pool_jobs}};
        constexpr Exemption exemption = Exemption::own_router_ends;
        std::uint64_t seed = 1;
        while (run(seed, small).exemptions[static_cast<std::size_t>(exemption)] == 0) {
            REQUIRE(++seed < 300);
        }
        RunOptions strict = small;
        strict.without = {exemption};
        CHECK(run(seed, strict).violation.ends_with("own-router-ends is turned off"));
    }

    TEST_CASE("at least half of the plans have the settings of init and join, and some no fault") {
        constexpr std::size_t plans = 1'000;
        std::size_t joined = 0;
        std::size_t faultless = 0;
        for (std::uint64_t seed = 1; seed <= plans; ++seed) {
            base::Random random(seed);
            const Plan plan = draw_plan(random, 3, 30, {}, {});
            joined += plan.kind == Network::Kind::joined && !plan.is_edited ? 1U : 0U;
            faultless += plan.kinds.empty() ? 1U : 0U;
        }
        CHECK(2 * joined >= plans);
        CHECK(faultless > 0);
    }

    TEST_CASE("a workload that has never met a fault is named") {
        Totals totals;
        for (auto& of_fault : totals.meetings) {
            of_fault.fill(1);
        }
        CHECK(totals.unmet_pairs().empty());
        totals.meetings[static_cast<std::size_t>(Fault::crash)]
                       [static_cast<std::size_t>(Work::events)] = 0;
        CHECK(totals.unmet_pairs() == std::vector<std::string>{"events and crash"});
    }

    // `jetway sim` runs all fixed seeds. These are enough with a sanitizer.
    TEST_CASE("meshes with faults keep every invariant, and settle") {
        watchdog::raise_limit(900);
        Totals totals;
        for (std::uint64_t seed = 1; seed <= JETWAY_SEEDS; ++seed) {
            const Outcome outcome = run(seed, {.least_machines = 3, .most_machines = 8});
            CHECK_MESSAGE(outcome.violation.empty(), "jetway sim --most 8 --seed ", seed, ": ",
                          outcome.violation);
            CHECK(outcome.events > 0);
            totals.add(outcome);
        }
        if (JETWAY_SEEDS < 50) {
            return;  // too few runs for these sums
        }
        CHECK(totals.answered > 1'000);
        CHECK(totals.choices > 1'000);
        CHECK(totals.protected_served > 1'000);
        CHECK(totals.forbidden > 100);
        CHECK(totals.direct_flows > 3);
    }

    TEST_CASE("runs with rare meetings of faults pass") {
        const std::map<std::uint64_t, std::string> meetings = {
            {800'188, "a direct link ends while the only other path stalls"},
            {801'993, "a caller's router restarts into an outage"},
            {804'394, "a spare link stalls"},
            {805'670, "a lost job is answered after both routers have restarted"},
            {809'942, "a tunnel that was idle receives large jobs"},
            {7'002'830, "a router passes a call on to another instance, and ends at once"},
            {7'004'098, "a worker crashes before its new router knows the job's owner"},
            {7'007'033, "a router with a damaged copy of mesh.yml is cut off"},
            {7'007'454, "a router restarts while it has data for a dead neighbour"},
            {7'008'411, "a small job waits for the switch to a direct link"},
            {7'009'475, "a request is refused after its copy has run"},
            {7'014'217, "only a stream's route back exceeds the hop limit"},
            {7'014'736, "a full uplink delays a job until its grant has expired"}};
        for (const auto& meeting : meetings) {
            INFO(meeting.second);
            CHECK(run(meeting.first, {.draws_topics = false}).violation == "");
        }
    }
}

}  // namespace jetway::sim
