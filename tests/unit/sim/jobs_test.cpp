// The times that docs/jobs.md promises, in a joined mesh and in a line.
#include <doctest/doctest.h>

#include "sim/world/program.h"
#include "tests/unit/sim/scenario.h"
#include "tests/unit/sim/sites.h"

namespace jetway::sim::jobs {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr HostId hub = 0;
constexpr HostId app = 1;
constexpr HostId gpu = 2;
constexpr HostId store = 3;
constexpr std::uint64_t variants = 8;

// The bits of `variant` choose access rules, direct links or written links, and `--no-relay`.
Network farm_network(std::uint64_t variant) {
    const bool relays = (variant & 4U) == 0;
    Network network = sites_of({{1, relays}, {2, relays}, {3, relays}});
    if ((variant & 6U) == 6) {
        network = {};
        network.topology = Scenario::linked(4, {{app, hub}, {gpu, hub}, {store, hub}});
    }
    network.options.direct_links = (variant & 2U) == 0;
    return network;
}

struct Farm : Scenario {
    explicit Farm(std::uint64_t variant, const std::string& policy = "pool")
        : Scenario(farm_network(variant)) {
        pass(seconds(1));
        for (HostId host = 0; host < world.hosts(); ++host) {
            router::Options& options = world.host(host).options;
            options.direct_links = (variant & 2U) == 0;
            if ((variant & 1U) != 0) {
                options.access.rules = {{"render", std::vector<std::string>{"m1"}}};
            }
            world.crash(host, false);
            world.start(host, 1'500);
        }
        worker.serve("render", 4);
        collector.serve("collect", 100);
        pass(seconds(20));
        world.ask(app, {.name = "policy",
                        .texts = {{"service", "render"}, {"policy", policy}},
                        .flags = {},
                        .numbers = {}});
        pass(seconds(10));
    }

    Program::Events events() {
        return {.on_job =
                    [this](const Program::Job& job) {
                        marked += job.is_duplicate ? 1 : 0;
                        job.is_answer ? outcomes[job.number].push_back(job.error.code)
                                      : void(++runs);
                        return job.is_answer ? base::Duration{} : lengths.at(job.number);
                    },
                .on_finished = [](auto&&...) {},
                .on_cancelled = [](auto&&...) {},
                .on_refused = [](auto&&...) {}};
    }
    // Sends a request and a hairpin.
    void submit(base::Duration length) {
        const std::uint64_t number = lengths.size() + 1;
        lengths[number] = lengths[number + 1] = length;
        caller.request({"render", number}, [this, number](const base::Error& error) {
            outcomes[number].push_back(error.code);
        });
        caller.send({"render", number + 1, "collect"});
    }
    void set_online(HostId host, bool is_online) {
        for (std::size_t i = 0; i < world.topology().links.size(); ++i) {
            if (const Link& link = world.topology().links[i]; link.a == host || link.b == host) {
                is_online ? world.mend(i) : world.stall(i, true, true);
            }
        }
    }
    std::size_t count(const std::string& only_outcome) const {
        return static_cast<std::size_t>(std::ranges::count_if(
            outcomes, [&](const auto& one) { return one.second == std::vector{only_outcome}; }));
    }

    std::map<std::uint64_t, base::Duration> lengths;
    std::map<std::uint64_t, std::vector<std::string>> outcomes;
    std::size_t runs = 0;
    std::size_t marked = 0;
    Program caller{world, app, 1, events()};
    Program worker{world, gpu, 2, events()};
    Program collector{world, store, 3, events()};
};

}  // namespace

TEST_SUITE("sim.jobs") {
    TEST_CASE("an outage of 15 s fails no job: running, finishing, waiting or new") {
        for (std::uint64_t run = 0; run < 5 * variants * (JETWAY_SEEDS < 50 ? 1 : 5); ++run) {
            const std::uint64_t fault = run / variants % 5;
            INFO("variant ", run % variants, ", fault ", fault, ", run ", run);
            Farm farm(run % variants);
            for (const int length : {15, 60, 1}) {
                farm.submit(seconds(length));
            }
            farm.pass(seconds(8) + milliseconds(run * 137 % 1'000));
            REQUIRE(farm.runs == 4);
            const auto offline = static_cast<HostId>(fault);
            fault < 3 ? farm.set_online(offline, false) : farm.world.crash(hub, fault == 3);
            farm.pass(seconds(10));
            farm.submit(seconds(1));
            farm.pass(seconds(5));
            fault < 3 ? farm.set_online(offline, true) : farm.world.start(hub, 2'000);
            farm.pass(seconds(50));
            CHECK(farm.count("") == 8);
            CHECK(farm.runs == 8);
        }
    }

    TEST_CASE(
        "a silent worker's jobs fail within 20 s, and have no second outcome when it is back") {
        for (std::uint64_t variant = 0; variant < variants; ++variant) {
            CAPTURE(variant);
            Farm farm(variant);
            farm.submit(seconds(30));
            farm.pass(seconds(10) + milliseconds(variant * 130));
            REQUIRE(farm.runs == 2);
            farm.set_online(gpu, false);
            farm.pass(seconds(20));
            CHECK(farm.count("link-lost") == 2);
            farm.pass(seconds(30));
            farm.set_online(gpu, true);
            farm.pass(seconds(30));
            CHECK(farm.count("link-lost") == 2);
            CHECK(farm.at(gpu).farm().jobs().next_deadline() == base::never);
            CHECK(farm.at(app).farm().jobs().next_deadline() == base::never);
        }
    }

    TEST_CASE("a hairpin goes on while its caller's machine is offline") {
        for (std::uint64_t variant = 0; variant < variants; ++variant) {
            CAPTURE(variant);
            Farm farm(variant);
            farm.submit(seconds(40));
            farm.submit(seconds(150));
            farm.pass(seconds(5));
            farm.set_online(app, false);
            farm.pass(seconds(100));
            CHECK(farm.count("") == 1);
            farm.set_online(app, true);
            farm.pass(seconds(60));
            CHECK(farm.count("") == 2);
            CHECK(farm.count("link-lost") == 2);
        }
    }

    TEST_CASE("an answer that is repeated after a crash of its receiver's router is marked") {
        Farm farm(6);
        farm.submit(seconds(1));
        REQUIRE(farm.reaches([&] { return farm.outcomes.contains(2); }, seconds(5)));
        farm.world.crash(store, false);
        farm.world.start(store, 2'000);
        farm.pass(seconds(60));
        REQUIRE(farm.outcomes[2].size() == 2);
        CHECK(farm.marked == 1);
        CHECK(farm.at(gpu).farm().jobs().answers().all().empty());
    }

    TEST_CASE("an answer that is repeated during a power loss of its receiver is marked") {
        for (std::uint64_t run = 0; run < 4 * variants; ++run) {
            CAPTURE(run);
            Farm farm(run % variants);
            farm.submit(seconds(1));
            REQUIRE(farm.reaches([&] { return farm.outcomes.contains(2); }, seconds(5)));
            farm.world.crash(store, true);
            farm.pass(seconds(5 + 4 * (run / variants)));
            farm.world.start(store, 2'000);
            farm.pass(seconds(60));
            CHECK(farm.marked == farm.outcomes[2].size() - 1);
        }
    }

    TEST_CASE("an answer has its caller's id although the owner asks late after a crash") {
        Farm farm(0, "pool reruns=1");
        farm.lengths[1] = seconds(6);
        farm.caller.send({"render", 1, "collect"});
        farm.caller.send({"render", 1, "collect"});  // so the worker gets a generated id
        farm.pass(seconds(5));
        farm.set_online(app, false);
        farm.world.crash(gpu, false);
        farm.world.start(gpu, 2'000);
        farm.pass(seconds(30));
        farm.set_online(app, true);
        farm.pass(seconds(60));
        CHECK(farm.outcomes.size() == 1);
        CHECK(farm.outcomes[1] == std::vector<std::string>{"", ""});
    }

    TEST_CASE("jobs outlast a crash of their worker's router, also if they end meanwhile") {
        for (std::uint64_t variant = 0; variant < variants; ++variant) {
            CAPTURE(variant);
            Farm farm(variant);
            farm.submit(seconds(6));
            farm.submit(seconds(30));
            farm.pass(seconds(5));
            farm.world.crash(gpu, false);
            farm.pass(seconds(3));
            farm.set_online(gpu, false);  // so the answers come before any news of the mesh
            farm.world.start(gpu, 2'000);
            farm.pass(seconds(6));
            REQUIRE(farm.at(gpu).farm().jobs().answers().all().size() == 2);
            if (variant % 3 == 0) {  // a graceful restart must keep these answers, too
                farm.world.shut_down(gpu, seconds(1));
                REQUIRE(farm.reaches([&] { return !farm.world.host(gpu).router; }, seconds(2)));
                farm.world.start(gpu, 3'000);
            }
            farm.set_online(gpu, true);
            farm.pass(seconds(60));
            CHECK(farm.count("") == 4);
            CHECK(farm.runs == 4);
        }
    }
}

}  // namespace jetway::sim::jobs
