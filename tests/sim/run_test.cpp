#include "sim/run.h"

#include <doctest/doctest.h>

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

    TEST_CASE("meshes that have found mistakes before") {
        for (const std::uint64_t seed : std::vector<std::uint64_t>{
                 162, 261, 79602473435156U, 184719405623815U, 900002747U, 900003489U,
                 128284659745289U, 700000195U, 800003720U, 910002304U, 910003324U, 920008386U}) {
            CHECK(run(seed, {}).violation == "");
        }
    }

    // Many tunnels share a thin link, whose queue is longer than this mesh's `dead_after`.
    TEST_CASE("a tunnel outlasts congestion, so that the streams in it are served") {
        CHECK(run(139048380478299U, {}).violation == "");
    }

    TEST_CASE("turning direct links off lets no envelope overtake a large one on the link") {
        CHECK(run(250319489401234U, {}).violation == "");
    }

    TEST_CASE("a job in a tunnel runs once when discovery replaces the link under it") {
        CHECK(run(121683019380908U, {}).violation == "");
    }

    TEST_CASE("a mesh settles once the jobs for a worker beyond the hop limit have timed out") {
        CHECK(run(163058870715787U, {}).violation == "");
    }

    TEST_CASE("a pool may refuse the jobs of a burst that its queue can't hold") {
        CHECK(run(274144843726853U, {}).violation == "");
    }

    TEST_CASE("a relay that has stalled once passes a new route on in time") {
        CHECK(run(133115612118032U, {}).violation == "");
    }

    TEST_CASE("a false catalog is overtaken, also of a machine whose true one the rules shorten") {
        for (const std::uint64_t seed : {3'531U, 4'116U}) {
            CHECK(run(seed, {}).violation == "");
        }
    }

    // `jetway sim` runs all fixed seeds. These are enough with a sanitizer.
    TEST_CASE("meshes with faults keep every invariant, and settle") {
        std::array<std::uint64_t, fault_names.size()> faults{};
        std::uint64_t faultless = 0;
        std::uint64_t answered = 0;
        std::uint64_t choices = 0;
        std::uint64_t protected_served = 0;
        std::uint64_t forbidden = 0;
        std::uint64_t direct_flows = 0;
        for (std::uint64_t seed = 1; seed <= JETWAY_SEEDS; ++seed) {
            const Outcome outcome = run(seed, {.least_machines = 3, .most_machines = 12});
            CHECK_MESSAGE(outcome.violation.empty(), "jetway sim --most 12 --seed ", seed, ": ",
                          outcome.violation);
            CHECK(outcome.events > 0);
            std::uint64_t sum = 0;
            for (std::size_t i = 0; i < faults.size(); ++i) {
                faults[i] += outcome.faults[i];
                sum += outcome.faults[i];
            }
            faultless += sum == 0 ? 1 : 0;
            answered += outcome.answered;
            choices += outcome.choices;
            protected_served += outcome.protected_served;
            forbidden += outcome.forbidden;
            direct_flows += outcome.direct_flows;
        }
        if (JETWAY_SEEDS < 150) {
            return;  // too few runs for every kind of fault
        }
        for (std::size_t i = 0; i < faults.size(); ++i) {
            CHECK_MESSAGE(faults[i] > 0, "no run had the fault ", fault_names[i]);
        }
        CHECK(faultless > 0);
        CHECK(answered > 1'000);
        CHECK(choices > 1'000);
        CHECK(protected_served > 1'000);
        CHECK(forbidden > 100);
        CHECK(direct_flows > 3);
    }
}

}  // namespace jetway::sim
