#include "cli/plan/shortest_paths.h"

#include <doctest/doctest.h>

#include <sstream>

#include "base/random.h"
#include "cli/plan/output.h"
#include "cli/plan/study.h"

namespace jetway::cli {

namespace {

// Links have different costs at their ends.
config::Deployment random_deployment(base::Random& random, std::size_t machines) {
    std::ostringstream text;
    text << "machines:\n";
    for (std::size_t i = 0; i < machines; ++i) {
        text << "  m" << i << ":\n    services: [s" << random.below(4) << "]\n    terminals:\n";
        const std::size_t first = 1 + random.below(machines - 2);
        for (const std::size_t to : {(i + first) % machines, (i + first + 1) % machines}) {
            text << "      - {name: to-m" << to << ", type: network, address: '127.0.0." << to + 1
                 << ":9001', cost: " << 1 + random.below(20) << "}\n";
        }
    }
    return config::parse_deployment(text.str()).deployment.value_or(config::Deployment());
}

}  // namespace

TEST_SUITE("cli.shortest_paths") {
    TEST_CASE("a long line is computed, and its routes beyond the hop limit are reported") {
        std::ostringstream text;
        text << "machines:\n  m0: {}\n";
        for (int i = 1; i < 201; ++i) {
            text << "  m" << i << ": {terminals: [{name: to-m" << i - 1
                 << ", type: network, address: '127.0.0." << i << ":9001'}]}\n";
        }
        const auto deployment =
            config::parse_deployment(text.str()).deployment.value_or(config::Deployment());
        REQUIRE(deployment.machines.size() == 201);
        const base::Result<PlanStudy> study = study_plan("line.yml", deployment, {});
        REQUIRE(study);
        const std::string shown = plan_text(*study, false, false);
        CHECK(shown.find("shortest paths, not simulated") != std::string::npos);
        CHECK(shown.find("hop limit of 32: 28730 ways") != std::string::npos);  // 169 * 170
    }

    TEST_CASE("computed routes cost what simulated routers find, also after failures") {
        for (std::uint64_t seed = 1; seed <= 10; ++seed) {
            CAPTURE(seed);
            base::Random random(seed);
            const config::Deployment deployment = random_deployment(random, 8);
            REQUIRE(deployment.machines.size() == 8);
            Rehearsal simulated(deployment);
            Rehearsal computed(deployment, {.simulated_machines_max = 0});
            REQUIRE((simulated.is_simulated() && !computed.is_simulated()));
            for (sim::MachineId failed = 0; failed < 4; ++failed) {
                const base::Result<Reach> real = simulated.settle();
                const base::Result<Reach> quick = computed.settle();
                REQUIRE((real && quick));
                ReachChanges changes = compare(*real, *quick);
                changes.rerouted = 0;
                CHECK(changes.empty());
                CHECK(real->ways.size() == quick->ways.size());
                const Failures failures{.links = {random.below(8)}, .machines = {failed}};
                simulated.fail(failures);
                computed.fail(failures);
            }
        }
    }
}

}  // namespace jetway::cli
