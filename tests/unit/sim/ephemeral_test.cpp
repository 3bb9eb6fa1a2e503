// Ephemeral members stop, lose their power, or go offline. The seed draws the sites and the moment.
#include "protocols/enrollment/ephemeral.h"

#include <doctest/doctest.h>

#include "sim/world/program.h"
#include "tests/unit/sim/sites.h"

namespace jetway::sim::ephemeral {

namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using Outcomes = std::vector<std::string>;

constexpr HostId hub = 0;
constexpr HostId app = 1;
constexpr HostId gpu = 2;
constexpr HostId spare = 3;
constexpr std::uint64_t seeds = JETWAY_SEEDS / 3 + 1;

Network fleet_network(base::Random& random) {
    Network network =
        sites_of({{1, random.below(2) == 0}, {1 + random.below(2), false}, {3, false}});
    network.options.direct_links = random.below(2) == 0;
    network.options.keeps_members = true;
    enrollment::Invitation invitation;
    invitation.name = "gpu-*";
    for (const HostId id : {gpu, spare}) {
        network.topology.machines[id].name =
            enrollment::ephemeral_name(invitation, std::to_string(random.next()));
    }
    return network;
}

// One job of `app` runs at `gpu`. Only a job's first run takes long.
struct Fleet {
    Fleet(std::uint64_t seed, const std::string& policy)
        : random(seed),
          network(fleet_network(random)),
          world(network.topology, network.options, seed) {
        network.set_up(world, random);
        for (HostId id = 0; id < world.hosts(); ++id) {
            Host& host = world.host(id);
            host.certificate.claims.is_ephemeral = id >= gpu;
            host.certificate.not_after = 86'400;
            host.records.set_keys(HostRecords::keys_of(host.certificate, [] { return 1; }));
            world.start(id, 1'000);
        }
        caller.emplace(world, app, 1, events());
        worker.emplace(world, gpu, 2, events()).serve("render", 1);
        pass(seconds(10));
        world.ask(app, {.name = "policy", .texts = {{"service", "render"}, {"policy", policy}}});
        pass(seconds(2));
        submit();
        pass(milliseconds(1'000 + random.below(5'000)));
        REQUIRE(runs == 1);
    }

    Program::Events events() {
        return {.on_job = [this](const Program::Job&) { return seconds(++runs == 1 ? 60 : 0); },
                .on_finished = [](auto&&...) {},
                .on_cancelled = [](auto&&...) {},
                .on_refused = [](auto&&...) {}};
    }
    void pass(base::Duration time) { world.run_until(world.now() + time); }
    void submit() {
        caller->request({"render", ++jobs},
                        [this](const base::Error& error) { outcomes.push_back(error.code); });
    }
    void set_online(bool is_online) {
        for (std::size_t i = 0; i < world.topology().links.size(); ++i) {
            if (const Link& link = world.topology().links[i]; link.a == gpu || link.b == gpu) {
                is_online ? world.mend(i) : world.stall(i, true, true);
            }
        }
    }

    void check_forgotten() {
        const std::string& name = world.host(gpu).name;
        for (const HostId id : {hub, app, spare}) {
            const router::Router& at = *world.host(id).router;
            REQUIRE(at.records().keeps_members());
            CHECK_FALSE(at.records().roster().has(name));
            CHECK(at.gossip().known_machines() == 2);
            CHECK(at.traffic().find_link(name) == nullptr);
            const router::Reachability& machines = at.availability().machines();
            CHECK(machines.state_of(name) == router::Reachability::State::unknown);
            CHECK(machines.next_sweep() == base::never);
        }
        CHECK_FALSE(world.host(hub).router->events().has(0, base::Report::Level::warning));
    }

    base::Random random;
    Network network;
    World world;
    Outcomes outcomes;
    std::uint64_t jobs = 0;
    int runs = 0;
    std::optional<Program> caller;
    std::optional<Program> worker;
};

}  // namespace

TEST_SUITE("sim.ephemeral") {
    TEST_CASE("the job of a member that stops runs again at once, whatever `lost_after` says") {
        for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
            CAPTURE(seed);
            Fleet fleet(seed, "pool lost_after=10m reruns=1");
            Program other(fleet.world, spare, 3, fleet.events());
            other.serve("render", 1);
            fleet.world.shut_down(gpu, seconds(1));
            fleet.pass(seconds(4));
            CHECK(fleet.outcomes == Outcomes{""});
            fleet.worker->kill();
            fleet.pass(seconds(70));
            fleet.check_forgotten();
        }
    }

    TEST_CASE("a member that loses its power is forgotten") {
        for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
            CAPTURE(seed);
            Fleet fleet(seed, "pool");
            fleet.world.crash(gpu, true);
            fleet.worker->kill();
            fleet.pass(seconds(21));
            CHECK(fleet.outcomes == Outcomes{"link-lost"});
            fleet.pass(minutes(7));
            fleet.check_forgotten();
        }
    }

    TEST_CASE("a forgotten member that was only offline comes back") {
        for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
            CAPTURE(seed);
            Fleet fleet(seed, "pool");
            fleet.set_online(false);
            fleet.pass(minutes(8));
            fleet.check_forgotten();
            fleet.set_online(true);
            fleet.pass(minutes(1));
            fleet.submit();
            fleet.pass(seconds(5));
            CHECK(fleet.outcomes == Outcomes{"link-lost", ""});
        }
    }

    TEST_CASE("running and waiting jobs outlast an outage within a long `lost_after`") {
        for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
            CAPTURE(seed);
            Fleet fleet(seed, "pool lost_after=20m");
            fleet.submit();
            fleet.set_online(false);
            fleet.pass(minutes(12));
            fleet.set_online(true);
            fleet.pass(minutes(1));
            CHECK(fleet.outcomes == Outcomes{"", ""});
            CHECK(fleet.runs == 2);
        }
    }
}

}  // namespace jetway::sim::ephemeral
