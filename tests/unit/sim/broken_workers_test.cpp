// What docs/jobs.md promises about broken workers, reruns, large jobs and receivers.
#include <doctest/doctest.h>

#include <list>

#include "sim/world/program.h"
#include "tests/unit/sim/scenario.h"
#include "tests/unit/sim/sites.h"

namespace jetway::sim {
namespace broken_workers_test {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr HostId app = 1;
constexpr HostId first = 2;
constexpr HostId second = 3;

enum class Does : std::uint8_t { work, fail, crash, hang };

struct Batch : Scenario {
    explicit Batch(const std::string& options)
        : Scenario(sites_of({{1, false}, {2, false}, {3, false}})) {
        pass(seconds(10));
        for (const char* pool : {"render", "other"}) {
            world.ask(app, {.name = "policy",
                            .texts = {{"service", pool}, {"policy", "pool wait=1h " + options}}});
        }
    }

    static Program::Events silent() {
        return {.on_finished = [](auto&&...) {},
                .on_cancelled = [](auto&&...) {},
                .on_refused = [](auto&&...) {}};
    }

    Program& serve(HostId host, int slots, const std::string& service = "render") {
        std::optional<Program>& program = programs.emplace_back();
        Program::Events events = silent();
        events.on_job = [=, this, &program](const Program::Job& job) -> base::Duration {
            runs[job.is_answer ? app : host].push_back(job.number);
            const Does what = does(host, job.number);
            if (what == Does::crash) {
                world.at(world.now() + milliseconds(300), [=, this, &program] {
                    if (!program->has_ended()) {
                        program->kill();
                        serve(host, slots, service);
                    }
                });
            }
            return what == Does::fail ? seconds(0) : what == Does::work ? length : seconds(100'000);
        };
        events.reply_to = [this, host](std::uint64_t job) {
            return Program::Reply{does(host, job) == Does::fail};
        };
        program.emplace(world, host, static_cast<std::uint32_t>(programs.size() + 1), events)
            .serve(service, slots);
        return *program;
    }

    void submit(std::uint64_t count, std::size_t bytes = 0, const std::string& pool = "render") {
        pass(seconds(2));
        for (; count > 0; --count) {
            caller.request({.destination = pool, .number = ++jobs, .padding = bytes},
                           [this](const base::Error& error) { ++outcomes[error.code]; });
        }
    }

    void submit_hairpins(std::uint64_t count) {
        pass(seconds(2));
        for (; count > 0; --count) {
            caller.send({"render", ++jobs, "collect"});
        }
    }

    std::function<Does(HostId, std::uint64_t)> does = [](HostId, std::uint64_t) {
        return Does::work;
    };
    seconds length{1};

    std::uint64_t jobs = 0;
    std::map<std::string, int> outcomes;  // by error code
    std::map<HostId, std::vector<std::uint64_t>> runs;
    std::list<std::optional<Program>> programs;
    Program caller{world, app, 1, silent()};
};

TEST_SUITE("sim.broken_workers") {
    TEST_CASE(
        "a worker that fails every job gets few, and gets its share again when it is mended") {
        Batch batch("");
        batch.does = [](HostId host, std::uint64_t job) {
            return host == first && job <= 100 ? Does::fail : Does::work;
        };
        batch.serve(first, 1);
        batch.serve(second, 5);
        batch.submit(100);
        batch.pass(seconds(40));
        CHECK(batch.outcomes[""] >= 90);
        CHECK(batch.outcomes[""] + batch.outcomes["failed"] == 100);
        batch.runs.clear();
        batch.submit(60);
        batch.pass(seconds(15));
        CHECK(batch.runs[first].size() >= 9);
    }

    TEST_CASE("bad inputs hold no worker back") {
        for (const std::uint64_t good_one_in : {3U, 1'000U}) {
            Batch batch("");
            batch.length = {};
            batch.does = [=](HostId, std::uint64_t job) {
                return job % good_one_in == 0 ? Does::work : Does::fail;
            };
            batch.serve(first, 1);
            batch.serve(second, 1);
            batch.submit(200);
            batch.pass(seconds(8));
            CHECK(batch.outcomes[""] + batch.outcomes["failed"] == 200);
            CHECK(std::min(batch.runs[first].size(), batch.runs[second].size()) > 60);
        }
    }

    TEST_CASE("a fatal input fails alone") {
        for (const char* options : {"reruns=1", "reruns=2"}) {
            Batch batch(options);
            batch.does = [](HostId, std::uint64_t job) {
                return job == 2 ? Does::crash : Does::work;
            };
            batch.serve(first, 4);
            batch.submit(12);
            batch.pass(seconds(30));
            CHECK(batch.outcomes == std::map<std::string, int>{{"", 11}, {"link-lost", 1}});
        }
    }

    TEST_CASE("run_timeout spares a job whose last report a stall has delayed") {
        Batch batch("run_timeout=7s");
        batch.length = seconds(6);
        batch.serve(first, 1);
        batch.submit(1);
        batch.pass(seconds(3));
        const Topology& topology = batch.world.topology();
        const std::size_t link = topology.link_between(0, first);
        batch.world.stall(link, topology.links[link].a == 0, topology.links[link].b == 0);
        batch.pass(seconds(8));
        batch.world.mend(link);
        batch.pass(seconds(10));
        CHECK(batch.outcomes[""] == 1);
    }

    TEST_CASE("run_timeout ends an attempt, spares the time in the queue, and frees no slot") {
        for (const bool has_reruns : {false, true}) {
            Batch batch(has_reruns ? "run_timeout=3s reruns=1" : "run_timeout=3s");
            batch.does = [](HostId host, std::uint64_t) {
                return host == first ? Does::hang : Does::work;
            };
            const Program& hung = batch.serve(first, 1);
            batch.serve(second, 1);
            batch.submit(30);
            batch.pass(seconds(40));
            CHECK(batch.outcomes[""] == (has_reruns ? 30 : 29));
            CHECK(batch.outcomes["timeout"] == (has_reruns ? 0 : 1));
            CHECK(hung.jobs() == 1);
        }
    }

    TEST_CASE("a rerun avoids the free slots of the worker that still has the job") {
        Batch batch("run_timeout=4s reruns=1");
        batch.does = [&batch](HostId, std::uint64_t) {
            return batch.runs[first].size() == 1 ? Does::hang : Does::work;
        };
        const Program& hung = batch.serve(first, 4);
        batch.submit(1);
        batch.pass(milliseconds(2'500));
        batch.serve(first, 1);
        batch.submit(3);
        for (int step = 0; step < 8; ++step) {
            batch.pass(milliseconds(500));
            CHECK(hung.jobs() == 1);
        }
        batch.pass(seconds(5));
        CHECK(batch.outcomes[""] == 4);
    }

    TEST_CASE("job_memory limits the jobs of its own pool only") {
        Batch batch("reruns=1 job_memory=1MB");
        batch.length = seconds(20);
        batch.serve(first, 8);
        batch.serve(second, 1, "other");
        batch.submit(8, 400'000);
        batch.submit(1, 400'000, "other");
        batch.pass(seconds(5));
        CHECK(batch.runs[first].size() == 3);
        CHECK(batch.runs[second].size() == 1);
        batch.pass(seconds(70));
        CHECK(batch.outcomes[""] == 9);
    }

    TEST_CASE(
        "a receiver that crashes loses only the outcome in its handler, also if the worker is "
        "gone") {
        Batch batch("reruns=1");
        batch.does = [](HostId host, std::uint64_t job) {
            return host == app && job == 30 ? Does::crash : Does::work;
        };
        Program& worker = batch.serve(first, 40);
        batch.serve(app, 1, "collect");
        batch.submit_hairpins(40);
        batch.pass(seconds(5));
        worker.kill();
        batch.world.crash(first, true);
        batch.serve(second, 1);
        batch.pass(seconds(60));
        CHECK(batch.runs[app].size() == 40);
        CHECK(std::set(batch.runs[app].begin(), batch.runs[app].end()).size() == 40);
        CHECK(batch.runs[second].empty());
    }

    TEST_CASE("parked outcomes outlast a restart of the receiver's router") {
        Batch batch("");
        batch.serve(first, 20);
        batch.serve(second, 1, "collect");
        batch.submit_hairpins(20);
        batch.pass(seconds(5));
        batch.world.shut_down(second, seconds(4));
        batch.pass(seconds(5));
        batch.world.start(second, 2'000);
        batch.pass(seconds(30));
        CHECK(batch.runs[app].size() == 20);
    }

    TEST_CASE("a caller that sleeps for a minute gets its answers, and keeps its queue") {
        for (const int length : {8, 45}) {
            Batch batch(length == 8 ? "" : "lost_after=2m");
            batch.length = seconds(length);
            batch.serve(first, 2);
            batch.submit(4);
            batch.pass(seconds(2));
            batch.world.pause(app, seconds(60));
            batch.pass(seconds(120));
            CHECK(batch.outcomes[""] == 4);
            CHECK(batch.runs[first].size() == 4);
        }
    }

    TEST_CASE("the idle workers of one machine take turns") {
        for (const std::size_t count : {2U, 3U, 4U}) {
            Batch batch("");
            std::set<const Program*> used;
            for (std::size_t i = 0; i < count; ++i) {
                batch.serve(first, 1);
            }
            for (std::size_t i = 0; i < count; ++i) {
                batch.submit(1);
                batch.pass(milliseconds(800));
                for (const std::optional<Program>& worker : batch.programs) {
                    if (worker && worker->jobs() > 0) {
                        used.insert(&*worker);
                    }
                }
            }
            CHECK(used.size() == count);
        }
    }

    TEST_CASE("a hairpin has one outcome if its stopping worker outlives a killed router") {
        Batch batch("lost_after=1m");
        batch.length = seconds(8);
        Program& worker = batch.serve(first, 1);
        batch.serve(second, 2, "collect");
        batch.submit_hairpins(1);
        batch.pass(seconds(1));
        batch.world.crash(first, false);
        worker.terminate();
        batch.pass(seconds(9));
        batch.world.start(first, 7);
        batch.pass(seconds(90));
        CHECK(batch.runs[app] == std::vector<std::uint64_t>{1});
    }
}

}  // namespace broken_workers_test
}  // namespace jetway::sim
