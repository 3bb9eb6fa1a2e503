// Programs with the client library, behind slow handlers and thin or dead links.
#include <algorithm>
#include <set>

#include "sim/world/program.h"
#include "tests/unit/sim/scenario.h"

namespace jetway::sim {

namespace {

struct SlowMesh : Scenario {
    using Time = std::chrono::milliseconds;

    static router::Options small_limits() {
        router::Options options;
        options.terminal.queue = 1U << 20U;
        options.terminal.backlog = 64U << 10U;
        return options;
    }

    // Machine 1 is the hub of the three others. `bandwidth` is that of its link to machine 2.
    static Topology star(std::uint32_t bandwidth) {
        Topology topology = linked(4, {{0, 1}, {2, 1}, {3, 1}});
        topology.links[1].bandwidth = bandwidth;
        return topology;
    }

    explicit SlowMesh(std::uint32_t bandwidth = 0, router::Options options = small_limits())
        : Scenario(star(bandwidth), std::move(options)) {}

    // Its handlers take `time`, except for the number 0.
    Program& program(HostId host, const std::string& name, Time time = {},
                     Program::Events events = {}) {
        events.on_job = [this, host, name, time](const Program::Job& job) {
            ++handled[{host, name}];
            arrivals[host].push_back(world.now());
            numbers.push_back(job.number);
            return job.number == 0 ? Time() : time;
        };
        events.on_error = [this](const base::Error& error) { ++errors[error.code]; };
        Program& added = programs.emplace_back(
            world, host, static_cast<std::uint32_t>(programs.size() + 1), std::move(events));
        added.limit_buffers(64U << 10U);
        added.serve(name, 1);
        pass(Time(3'000));
        return added;
    }

    // Sends one message after the other, each within its timeout.
    void flood(Program& sender, const std::string& to, std::size_t size, Time pause, int count,
               Time timeout = Time(5'000)) {
        sender.send({.destination = to, .number = 1, .padding = size, .timeout = timeout},
                    [=, this, &sender](const base::Error& error) {
                        ++(error.code.empty() ? sends : errors["send " + error.code]);
                        if (count > 1) {
                            world.at(world.now() + pause, [=, this, &sender] {
                                flood(sender, to, size, pause, count - 1, timeout);
                            });
                        }
                    });
    }

    base::Duration time_of_call(Program& caller, const std::string& to) {
        const base::Instant began = world.now();
        std::optional<std::string> code;
        caller.request({.destination = to, .timeout = Time(5'000)},
                       [&code](const base::Error& error) { code = error.code; });
        REQUIRE(reaches([&code] { return code.has_value(); }, Time(6'000)));
        CHECK(code == "");
        return world.now() - began;
    }

    base::Duration longest_gap_at(HostId host) {
        std::vector<base::Instant> times = arrivals[host];
        times.push_back(world.now());
        base::Duration longest{};
        for (std::size_t i = 1; i < times.size(); ++i) {
            longest = std::max(longest, times[i] - times[i - 1]);
        }
        return longest;
    }

    std::list<Program> programs;
    std::map<HostId, std::vector<base::Instant>> arrivals;
    std::map<std::pair<HostId, std::string>, int> handled;
    std::map<std::string, std::size_t> errors;
    std::vector<std::uint64_t> numbers;  // in the order of their arrival
    std::size_t sends = 0;
};

}  // namespace

TEST_SUITE("sim.backpressure") {
    using std::chrono::milliseconds;
    using std::chrono::seconds;

    TEST_CASE("senders go on at the pace of a slow name, which delays no other") {
        SlowMesh mesh;
        mesh.program(2, "video", milliseconds(500)).serve("stop", 1);
        Program& camera = mesh.program(0, "camera");
        mesh.flood(mesh.program(3, "other"), "video", 2'000, milliseconds(1), 1'000);
        mesh.flood(camera, "video", 2'000, milliseconds(1), 1'000);
        mesh.pass(seconds(5));
        const std::size_t before = mesh.sends;
        mesh.pass(seconds(100));
        CHECK(mesh.sends - before >= 190);
        CHECK(mesh.sends - before <= 210);
        CHECK(mesh.errors.empty());
        CHECK(mesh.time_of_call(camera, "stop") < milliseconds(100));
    }

    TEST_CASE("12 MB for a handler that does nothing hold no sender") {
        SlowMesh mesh(0, {});
        mesh.program(0, "video", seconds(1'000));
        mesh.flood(mesh.program(0, "camera"), "video", 100'000, milliseconds(1), 120);
        mesh.pass(seconds(1));
        CHECK(mesh.sends == 120);
        CHECK(mesh.at(0).forwarding().counters.holds_sent == 0);
    }

    TEST_CASE("messages that queue before a thin line keep their order through a restart") {
        for (int run = 0; run < 16; ++run) {
            const HostId restarted = run % 2 == 0 ? 1 : 0;  // the relay, or the receiver
            const std::uint64_t back_at = 140 + static_cast<std::uint64_t>(run);
            CAPTURE(run);
            SlowMesh mesh(200'000, {});
            mesh.program(0, "video");
            Program& camera = mesh.program(2, "camera");
            for (std::uint64_t number = 1; number <= 200; ++number) {
                camera.send({.destination = "video", .number = number, .padding = 20'000},
                            [](const base::Error& error) { CHECK(error.code == ""); });
                mesh.pass(milliseconds(20));
                if (number == 80) {
                    mesh.world.shut_down(restarted, seconds(1));
                } else if (number == back_at) {
                    mesh.world.start(restarted, 1'001);
                }
            }
            mesh.pass(seconds(40));
            std::set<std::uint64_t> seen;
            std::erase_if(mesh.numbers, [&seen](auto one) { return !seen.insert(one).second; });
            CHECK(mesh.errors.empty());
            CHECK(mesh.numbers.size() == 200);
            CHECK(std::ranges::is_sorted(mesh.numbers));
        }
    }

    TEST_CASE("frames that nearly fill a queue survive several senders and a relay's restart") {
        router::Options options = SlowMesh::small_limits();
        options.terminal.unacknowledged = 2 * options.terminal.queue;
        SlowMesh mesh(5'000'000, options);
        mesh.program(2, "video", milliseconds(200));
        for (Program* camera : {&mesh.program(0, "a"), &mesh.program(0, "b")}) {
            mesh.flood(*camera, "video", 750'000, milliseconds(5), 15);
        }
        mesh.pass(seconds(2));
        mesh.world.shut_down(1, seconds(1));
        mesh.pass(milliseconds(1'100));
        mesh.world.start(1, 1'001);
        mesh.pass(seconds(30));
        CHECK(mesh.errors.empty());
        CHECK(mesh.arrivals[2].size() == 30);
    }

    TEST_CASE("a program that freezes with a full backlog keeps its senders waiting") {
        SlowMesh mesh;
        Program& slow = mesh.program(2, "video", seconds(1'000));
        mesh.flood(mesh.program(0, "camera"), "video", 20'000, milliseconds(5), 1'000);
        mesh.pass(seconds(1));
        slow.reading = false;
        mesh.pass(seconds(22));
        CHECK(mesh.errors == decltype(mesh.errors){{"send overloaded", 4}});
    }

    TEST_CASE("small messages that fill a thin link take turns with a call") {
        for (const std::size_t size : {200U, 7'000U}) {
            SlowMesh mesh(20'000);
            mesh.program(2, "samples").serve("stop", 1);
            Program& caller = mesh.program(0, "caller");
            mesh.flood(mesh.program(0, "sensor"), "samples", size, milliseconds(1), 100'000);
            mesh.pass(seconds(20));
            for (int call = 0; call < 5; ++call) {
                CHECK(mesh.time_of_call(caller, "stop") < seconds(1));
            }
            CHECK(mesh.errors.empty());
            CHECK(mesh.arrivals[2].size() * (size + 100) > 350'000);
        }
    }

    TEST_CASE("a listener that vanishes, also during its HOLD, delays the others only briefly") {
        for (const milliseconds handler_time : {milliseconds(0), milliseconds(200)}) {
            SlowMesh mesh;
            mesh.program(2, "video", handler_time);
            mesh.program(3, "video");
            mesh.flood(mesh.program(0, "camera"), "video@**", 20'000, milliseconds(50), 1'000);
            mesh.pass(seconds(5));
            REQUIRE(mesh.errors.empty());
            mesh.world.stall(1, true, true);
            mesh.pass(seconds(25));
            CHECK(mesh.longest_gap_at(3) < milliseconds(4'100));
            CHECK(mesh.errors["overloaded"] > 0);
            CHECK(mesh.errors["send overloaded"] == 0);
        }
    }

    TEST_CASE("with an outage_timeout, events wait for a listener, and other services don't") {
        for (const milliseconds handler_time : {milliseconds(0), milliseconds(200)}) {
            SlowMesh mesh;
            mesh.program(2, "video", handler_time);
            mesh.program(3, "video");
            mesh.world.ask(0, {.name = "policy",
                               .texts = {{"service", "video"}, {"policy", "outage_timeout=20s"}}});
            mesh.program(2, "audio");
            mesh.program(0, "audio");
            mesh.flood(mesh.program(0, "microphone"), "audio@**", 20'000, milliseconds(50), 400);
            mesh.flood(mesh.program(0, "camera"), "video@**", 20'000, milliseconds(50), 200,
                       seconds(60));
            mesh.pass(seconds(2));
            mesh.world.stall(1, true, true);
            mesh.pass(seconds(9));
            CHECK(mesh.longest_gap_at(0) < milliseconds(4'100));
            mesh.world.mend(1);
            mesh.pass(seconds(60));
            CHECK(mesh.arrivals[3].size() == 200);
            CHECK(mesh.errors["overloaded"] > 0);  // of `audio`
            CHECK(mesh.handled[{2, "video"}] == 200);
        }
    }

    TEST_CASE("events wait for a vanished listener no longer than their outage_timeout") {
        SlowMesh mesh;
        mesh.program(2, "video");
        mesh.program(3, "video");
        mesh.world.ask(0, {.name = "policy",
                           .texts = {{"service", "video"}, {"policy", "outage_timeout=7s"}}});
        mesh.flood(mesh.program(0, "camera"), "video@**", 20'000, milliseconds(50), 1'000,
                   seconds(60));
        mesh.pass(seconds(5));
        mesh.world.stall(1, true, true);
        mesh.pass(seconds(25));
        CHECK(mesh.longest_gap_at(3) > seconds(5));
        CHECK(mesh.longest_gap_at(3) < milliseconds(8'100));
    }

    TEST_CASE("events wait for a stalled link that leads to all listeners") {
        SlowMesh mesh;
        mesh.program(2, "video");
        mesh.program(3, "video");
        mesh.flood(mesh.program(0, "camera"), "video@**", 20'000, milliseconds(20), 100);
        mesh.world.stall(0, true, true);
        mesh.pass(seconds(4));
        mesh.world.mend(0);
        mesh.pass(seconds(10));
        CHECK(mesh.errors.empty());
        CHECK(mesh.arrivals[3].size() == 100);
    }

    TEST_CASE("a full cycle of senders ends in an error") {
        SlowMesh mesh;
        Program::Events events;
        events.go_on = [&mesh](const Program::Job& /*job*/, const std::function<void()>& finish) {
            // Each message makes a larger one than it has made room for.
            mesh.programs.front().send(
                {.destination = "loop", .padding = 50'000, .timeout = seconds(5)},
                [&mesh, finish](const base::Error& error) {
                    ++mesh.errors[error.code];
                    mesh.world.at(mesh.world.now(), finish);
                });
        };
        mesh.program(2, "loop", milliseconds(10), events);
        mesh.flood(mesh.program(0, "first"), "loop", 100, milliseconds(0), 100);
        mesh.pass(seconds(8));
        CHECK(mesh.errors["overloaded"] == 1);
    }

    TEST_CASE("each message that close() gives up is reported, also beyond limits.errors") {
        router::Options options;
        options.errors = 100;
        SlowMesh mesh(0, options);
        Program& slow = mesh.program(2, "video", seconds(2));
        mesh.flood(mesh.program(0, "camera"), "video", 0, milliseconds(1), 500);
        mesh.pass(seconds(5));
        slow.close({});
        mesh.pass(seconds(7));  // they wait for a successor
        CHECK(mesh.errors == decltype(mesh.errors){{"link-lost", 1}, {"no-instance", 497}});
        const router::Forwarding& last = mesh.at(2).forwarding();
        CHECK(last.counters.discarded == 498);
        const router::ServiceMeter meter = last.calls.meters().read({}).at("video");
        CHECK(meter.figures.total(router::Figure::handled) == 2);
        CHECK(last.refuser.record().log().rows().size() == 2);
    }
}

}  // namespace jetway::sim
