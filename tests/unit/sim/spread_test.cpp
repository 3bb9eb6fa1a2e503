// Below full load, a pool's jobs spread over its machines: docs/jobs.md, "How jobs are queued".
#include <doctest/doctest.h>

#include <map>

#include "sim/world/program.h"
#include "tests/unit/sim/scenario.h"

namespace jetway::sim {
namespace spread_test {

using namespace std::chrono_literals;
using Shares = std::vector<int>;

// Machines 1 to 3 are 5, 25 and 80 ms from the hub, and have the workers. Machines 4 to 6 call.
struct FarFarm : Scenario {
    static Topology star() {
        Topology topology = linked(7, {{1, 0}, {2, 0}, {3, 0}, {4, 0}, {5, 0}, {6, 0}});
        topology.links[0].latency = 5ms;
        topology.links[1].latency = 25ms;
        topology.links[2].latency = 80ms;
        return topology;
    }

    explicit FarFarm(const Shares& slots = {16, 16, 16}, const std::string& policy = "pool")
        : Scenario(star()) {
        pass(10s);
        world.ask(0, {.name = "policy", .texts = {{"service", "render"}, {"policy", policy}}});
        for (HostId host = 0; host < world.hosts(); ++host) {
            Program::Events events{.on_finished = [](auto&&...) {},
                                   .on_cancelled = [](auto&&...) {},
                                   .on_refused = [](auto&&...) {}};
            events.on_job = [this, host](const Program::Job&) {
                ++shares.at(host - 1);
                ++begun;
                return job_time;
            };
            Program& program =
                programs.try_emplace(host, world, host, host + 1, events).first->second;
            if (host >= 1 && host <= 3) {
                program.serve("render", slots[host - 1]);
            }
        }
        pass(5s);
    }

    void submit(
        HostId caller = 4, const std::function<void()>& then = [] {}) {
        programs.at(caller).request({.destination = "render", .number = ++submitted},
                                    [then](const base::Error&) { then(); });
    }
    // Each job follows the answer to the one before.
    void repeat() {
        submit(4, [this] { repeat(); });
    }
    bool all_begin_within(base::Duration time) {
        return reaches([this] { return begun == submitted; }, time);
    }

    base::Duration job_time = 100s;
    Shares shares{0, 0, 0};
    std::uint64_t submitted = 0;
    std::uint64_t begun = 0;
    std::map<HostId, Program> programs;
};

// The caller at machine 0 has a near worker at machine 1, and a far one at machine 2.
struct TwoSites : Scenario {
    static Topology pair(std::uint32_t far_bandwidth) {
        Topology topology = linked(3, {{1, 0}, {2, 0}});
        topology.links[1].latency = 20ms;
        topology.links[1].bandwidth = far_bandwidth;
        return topology;
    }

    TwoSites(std::uint32_t far_bandwidth, int near_slots, const std::string& policy = "pool")
        : Scenario(pair(far_bandwidth)) {
        pass(10s);
        world.ask(0, {.name = "policy", .texts = {{"service", "ocr"}, {"policy", policy}}});
        for (HostId host = 0; host < world.hosts(); ++host) {
            Program::Events events{.on_finished = [](auto&&...) {}};
            events.on_job = [this, host](const Program::Job&) {
                ++shares.at(host - 1);
                return job_time;
            };
            Program& program =
                programs.try_emplace(host, world, host, host + 1, events).first->second;
            if (host > 0) {
                program.serve("ocr", host == 1 ? near_slots : 8);
            }
        }
        pass(5s);
    }

    // Returns how many have failed.
    int run(int jobs, std::size_t bytes, base::Duration interval, base::Duration timeout) {
        int answered = 0;
        for (int job = 0; job < jobs; ++job) {
            programs.at(0).request(
                {.destination = "ocr", .number = ++submitted, .padding = bytes, .timeout = timeout},
                [&](const base::Error& error) { answered += error.code.empty() ? 1 : 0; });
            pass(interval);
        }
        pass(timeout + 1s);
        return jobs - answered;
    }

    base::Duration job_time = 1s;
    Shares shares{0, 0};
    std::uint64_t submitted = 0;
    std::map<HostId, Program> programs;
};

constexpr std::uint32_t slow = 250'000;  // bytes a second

TEST_SUITE("sim.spread") {
    TEST_CASE("large jobs stay off a slow link while a near worker is free") {
        for (const char* policy : {"pool", "pool spread=nearest"}) {
            TwoSites sites(slow, 8, policy);
            CHECK(sites.run(20, 2'000'000, 300ms, 5s) == 0);
            CHECK(sites.shares == Shares{20, 0});
            CHECK(sites.world.host(2).bulk_bytes_in < 50'000);  // the probes
        }
    }

    TEST_CASE("large jobs spread over a fast link, and small ones over a slow link") {
        for (const bool is_large : {false, true}) {
            TwoSites sites(is_large ? 0 : slow, 8);
            sites.job_time = 3s;
            CHECK(sites.run(20, is_large ? 500'000 : 100, 300ms, 30s) == 0);
            CHECK(sites.shares[1] >= 8);
        }
    }

    TEST_CASE("large jobs take a slow link when the near worker is full") {
        TwoSites sites(slow, 1);
        sites.job_time = 30s;
        CHECK(sites.run(3, 2'000'000, 300ms, 100s) == 0);
        CHECK(sites.shares == Shares{1, 2});
    }

    TEST_CASE("with spread=nearest, the nearest machine fills first") {
        FarFarm farm({8, 8, 8}, "pool spread=nearest");
        for (int job = 0; job < 12; ++job) {
            farm.submit();
            farm.pass(100ms);
        }
        CHECK(farm.all_begin_within(1s));
        CHECK(farm.shares == Shares{8, 4, 0});
    }

    TEST_CASE("long jobs spread evenly, however fast they come, also from several callers") {
        for (const HostId callers : {1U, 3U}) {
            for (const int interval : {0, 3, 20, 100, 400, 1'500}) {
                FarFarm farm;
                for (HostId job = 0; job < 12; ++job) {
                    farm.submit(4 + job % callers);
                    farm.pass(interval * 1ms);
                }
                INFO(callers, " callers, every ", interval, " ms");
                CHECK(farm.all_begin_within(1s));
                CHECK(std::ranges::max(farm.shares) <= (callers == 1 ? 4 : 5));
            }
        }
    }

    TEST_CASE("a machine's share follows its slots") {
        FarFarm farm({4, 8, 12});
        for (int job = 0; job < 12; ++job) {
            farm.submit();
        }
        farm.pass(2s);
        CHECK(farm.shares == Shares{2, 4, 6});
    }

    TEST_CASE("the caller's own machine fills first, unless the pool has spread=all") {
        for (const bool is_all : {false, true}) {
            FarFarm farm({16, 16, 16}, is_all ? "pool spread=all" : "pool");
            for (int job = 0; job < 12; ++job) {
                farm.submit(1);
            }
            farm.pass(2s);
            CHECK(farm.shares == (is_all ? Shares{4, 4, 4} : Shares{12, 0, 0}));
        }
    }

    TEST_CASE("a lone job waits for no machine, and a silent one delays one further job") {
        FarFarm farm;
        farm.world.pause(2, 1min);
        farm.world.pause(3, 1min);
        for (const auto limit : {25ms, 550ms, 25ms, 25ms}) {
            farm.submit();
            CHECK(farm.all_begin_within(limit));
        }
    }

    TEST_CASE("a job with a short timeout waits for no silent machine") {
        FarFarm farm;
        farm.world.pause(2, 1min);
        farm.world.pause(3, 1min);
        farm.submit();
        CHECK(farm.all_begin_within(25ms));
        farm.programs.at(4).request(
            {.destination = "render", .number = ++farm.submitted, .timeout = 400ms},
            [](const base::Error&) {});
        CHECK(farm.all_begin_within(25ms));
    }

    TEST_CASE("short jobs keep their rate") {
        FarFarm farm;
        farm.job_time = 1ms;
        for (int thread = 0; thread < 4; ++thread) {
            farm.repeat();
        }
        farm.pass(10s);
        constexpr std::uint64_t with_first_free_slot = 795;
        CHECK(farm.begun > with_first_free_slot * 9 / 10);
    }
}

}  // namespace spread_test
}  // namespace jetway::sim
