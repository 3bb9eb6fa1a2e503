// No call runs twice, unless its service has `reruns` (docs/correctness.md, "Guarantees").
#include <deque>

#include "sim/world/program.h"
#include "tests/unit/sim/scenario.h"

namespace jetway::sim::once_tests {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

// A caller at m0, and instances of `work`, all with the C++ library.
struct Shop : Scenario {
    struct Call {
        int runs = 0;
        int marked = 0;
        int outcomes = 0;
        std::string error{};
        bool is_not_run = false;
    };

    explicit Shop(Topology topology, router::Options options = {})
        : Scenario(std::move(topology), std::move(options)) {
        Program::Events events;
        events.on_not_run = [this](std::uint64_t number) { calls[number].is_not_run = true; };
        events.on_reported = std::bind_front(&Shop::on_outcome, this);
        programs.emplace_back(world, 0, 1, events);
    }

    Program& serve(HostId host, base::Duration work = {}, const std::string& name = "work") {
        Program::Events events;
        events.has_unix_socket = true;
        events.on_job = [this, work](const Program::Job& job) {
            ++calls[job.number].runs;
            calls[job.number].marked += job.is_duplicate ? 1 : 0;
            return work;
        };
        Program& program = programs.emplace_back(world, host, programs.size() + 1, events);
        program.serve(name, 100);
        pass(seconds(3));
        return program;
    }
    void set_policy(const std::string& policy) {
        world.ask(0, {.name = "policy",
                      .texts = {{"service", "work"}, {"policy", policy}},
                      .flags = {},
                      .numbers = {}});
        pass(seconds(1));
    }
    void on_outcome(std::uint64_t number, const base::Error& error) {
        ++calls[number].outcomes;
        calls[number].error = error.code;
    }
    Call& request(const std::string& to = "work", base::Duration timeout = seconds(5)) {
        const std::uint64_t number = calls.size() + 1;
        programs.front().request({.destination = to, .number = number, .timeout = timeout},
                                 std::bind_front(&Shop::on_outcome, this, number));
        return calls[number];
    }
    Call& send(const std::string& to = "work", std::size_t padding = 0) {
        const std::uint64_t number = calls.size() + 1;
        programs.front().send({.destination = to, .number = number, .padding = padding});
        return calls[number];
    }
    void check_all_ran_once() {
        for (const auto& one : calls) {
            CAPTURE(one.first);
            CHECK(one.second.runs == 1);
            CHECK(one.second.marked == 0);
            CHECK(one.second.error == "");
        }
    }

    std::map<std::uint64_t, Call> calls;
    std::deque<Program> programs;
};

TEST_SUITE("sim.once") {
    TEST_CASE("behind a stalled link, calls take another route at once, and each runs once") {
        for (const bool is_first_call : {false, true}) {
            for (const bool stalls_both : {false, true}) {
                Shop shop(Scenario::linked(3, {{0, 1}, {0, 2}, {1, 2}}));
                shop.serve(1);
                for (int i = 0; i < 20; ++i) {
                    if (i == (is_first_call ? 0 : 3)) {
                        shop.world.stall(0, true, stalls_both);
                    }
                    shop.request();
                    shop.send();
                    shop.send("work@*");
                    shop.pass(milliseconds(50));
                }
                shop.pass(milliseconds(100));
                shop.check_all_ran_once();
                shop.world.mend(0);
                shop.pass(seconds(10));
                shop.check_all_ran_once();
            }
        }
    }

    TEST_CASE("the outcome of a lone message waits for no timer") {
        for (const HostId host : {0U, 1U}) {
            Shop shop(Scenario::linked(2, {{0, 1}}));
            Program& sender = shop.serve(0, {}, "other");  // it has a Unix socket
            shop.serve(host);
            for (std::uint64_t number = 1; number <= 5; ++number) {
                sender.send({.destination = "work", .number = number});
                shop.pass(milliseconds(4));
                CHECK(shop.calls[number].runs == 1);
                CHECK(!sender.has_unsettled());
                shop.pass(milliseconds(100));
            }
        }
    }

    TEST_CASE("in a burst of events, each listener runs each once, and a killed one is reported") {
        for (const bool kills : {false, true}) {
            Shop shop(Scenario::linked(2, {{0, 1}}));
            shop.serve(1);
            shop.serve(1);
            Program& slow = shop.serve(1, milliseconds(500));
            for (int i = 0; i < 600; ++i) {
                shop.send("work@**");
            }
            shop.pass(milliseconds(700));
            if (kills) {
                slow.kill();
            }
            shop.pass(minutes(1));
            CHECK(!shop.programs.front().has_unsettled());
            CHECK(shop.calls.at(600).runs == (kills ? 2 : 3));
            for (const auto& [number, call] : shop.calls) {
                CHECK((call.runs == 3 || (call.runs == 2 && call.outcomes == 1)));
            }
        }
    }

    TEST_CASE("a client without a library gets one of an answer and its copy") {
        for (const bool is_original_first : {false, true}) {
            Scenario mesh(Scenario::linked(3, {{0, 1}, {0, 2}, {1, 2}}));
            mesh.service(1, {"work"});
            Service& caller = mesh.service(0);
            mesh.pass(seconds(3));
            const std::uint64_t request = caller.send_to(mesh.world, "work");
            REQUIRE(mesh.reaches([&] { return mesh.sent(request).delivered > 0; }, seconds(1)));
            mesh.world.stall(0, is_original_first, !is_original_first);
            mesh.pass(seconds(2));
            mesh.world.mend(0);
            mesh.pass(seconds(5));
            CHECK(mesh.sent(request).delivered == 1);
            CHECK(mesh.sent(request).answered == 1);
        }
    }

    TEST_CASE("a killed machine fails no call that is sent after the kill, also behind a relay") {
        for (const MachineId near : {0U, 3U}) {
            Shop shop(Scenario::linked(4, {{0, 3}, {1, near}, {2, near}}));
            Program& first = shop.serve(1);
            shop.serve(2);
            shop.request();
            shop.request();
            shop.pass(milliseconds(10));  // they have their answers, but no receipts yet
            first.kill();
            shop.world.crash(1, false);
            shop.pass(milliseconds(5));
            for (int i = 0; i < 40; ++i) {
                shop.request();
                shop.request();
                shop.send();
                shop.pass(milliseconds(20));
            }
            shop.pass(seconds(1));
            shop.check_all_ran_once();
            shop.pass(minutes(3));
            shop.check_all_ran_once();
        }
    }

    TEST_CASE("after a power loss, only `reruns` sends a call elsewhere that may have arrived") {
        for (const bool has_reruns : {false, true}) {
            Shop shop(Scenario::linked(3, {{0, 1}, {0, 2}}));
            Program& first = shop.serve(1, seconds(1));
            shop.set_policy(has_reruns ? "reruns=1" : "nearest");
            const Shop::Call& running = shop.request();
            shop.pass(milliseconds(100));
            first.kill();
            shop.world.crash(1, true);
            const Shop::Call& request = shop.request();
            const Shop::Call& message = shop.send();
            shop.serve(2);
            const Shop::Call& later = shop.request();
            shop.pass(minutes(3));
            CHECK(running.runs == (has_reruns ? 2 : 1));
            for (const Shop::Call* call : {&running, &request, &message}) {
                CHECK(call->marked == (has_reruns ? 1 : 0));
                CHECK(call->error.empty() == has_reruns);
                CHECK_FALSE(call->is_not_run);
            }
            CHECK(later.runs == 1);
            CHECK(later.error == "");
        }
    }

    TEST_CASE("a call that kills its instances runs as often as `reruns` allows, here or there") {
        for (const HostId host : {0U, 1U}) {
            for (const bool is_request : {false, true}) {
                Shop shop(Scenario::linked(2, {{0, 1}}));
                Program* instance = &shop.serve(host, seconds(50));
                shop.set_policy("reruns=2 wait=10s");
                const Shop::Call& call =
                    is_request ? shop.request("work", minutes(1)) : shop.send();
                for (int i = 0; i < 4; ++i) {
                    shop.pass(seconds(1));
                    instance->kill();
                    instance = &shop.serve(host, seconds(50));
                }
                CHECK(call.runs == 3);
                CHECK(call.marked == 2);
                CHECK(call.error == "link-lost");
                CHECK_FALSE(call.is_not_run);
            }
        }
    }

    TEST_CASE(
        "an outage of two minutes, or of the service's wait, leaves no doubt about messages") {
        for (const int length : {24, 120, 1'700}) {
            CAPTURE(length);
            Shop shop(Scenario::linked(2, {{0, 1}}));
            shop.serve(1, milliseconds(100));
            shop.set_policy(length > 120 ? "wait=30m" : "nearest");
            shop.world.stall(0, true, false);
            shop.send();  // it arrives, and its receipt doesn't
            shop.pass(milliseconds(100));
            shop.world.stall(0, true, true);
            shop.send();
            shop.send("work@m1");  // the last router never hears of this flow
            shop.pass(milliseconds(100));
            shop.world.cut(0);
            shop.pass(seconds(length));
            shop.world.mend(0);
            shop.pass(seconds(15));
            shop.check_all_ran_once();
            CHECK_FALSE(shop.programs.front().has_unsettled());
        }
    }

    TEST_CASE("a flow that its last router has forgotten gives an error, and no repetition") {
        Shop shop(Scenario::linked(2, {{0, 1}}));
        shop.world.stop(0);
        shop.world.host(0).options.wait = minutes(30);
        shop.world.start(0, 1'001);
        shop.serve(1);
        shop.pass(seconds(5));
        shop.world.stall(0, true, false);
        const Shop::Call& message = shop.send();
        shop.pass(milliseconds(100));
        shop.world.cut(0);
        shop.pass(minutes(10));
        CHECK(message.error == "");
        shop.world.mend(0);
        shop.pass(seconds(15));
        CHECK(message.runs == 1);
        CHECK(message.error == "link-lost");
        CHECK_FALSE(message.is_not_run);
    }

    TEST_CASE("a lost request is sent again only while its caller waits") {
        Shop shop(Scenario::linked(2, {{0, 1}}));
        shop.serve(1);
        shop.world.stall(0, true, true);
        const Shop::Call& impatient = shop.request("work", seconds(5));
        const Shop::Call& patient = shop.request("work", minutes(1));
        shop.pass(milliseconds(100));
        shop.world.cut(0);
        shop.pass(seconds(30));
        shop.world.mend(0);
        shop.pass(seconds(10));
        CHECK(impatient.runs == 0);
        CHECK(patient.runs == 1);
        CHECK(patient.outcomes == 1);
        CHECK(patient.error == "");
    }

    TEST_CASE("a large message on a slow link delays no request, and isn't reported lost") {
        Topology line = Scenario::linked(2, {{0, 1}});
        line.links.front().bandwidth = 20'000;
        Shop shop(line);
        shop.serve(1);
        shop.serve(1, {}, "status");
        shop.send("work", 4'000'000);
        for (int i = 0; i < 50; ++i) {
            shop.request("status");
            shop.pass(seconds(5));
        }
        shop.check_all_ran_once();
    }

    TEST_CASE("a first access rule fails none of the calls under way that it allows") {
        Topology line = Scenario::linked(2, {{0, 1}});
        line.links.front().bandwidth = 200'000;
        Shop shop(line);
        for (HostId host = 0; host < 2; ++host) {
            shop.world.stop(host);
            Host& one = shop.world.host(host);
            one.certificate = {.names = {one.name}, .key = "key of " + one.name};
            shop.world.start(host, 1'001);
        }
        shop.serve(1);
        shop.pass(seconds(3));
        for (int i = 0; i < 60; ++i) {
            shop.send("work", 10'000);
            shop.send("work@*");
            shop.request("work", seconds(30));
            shop.pass(milliseconds(10));
            if (i == 20 || i == 40) {
                const HostId host = i == 20 ? 1 : 0;
                shop.world.host(host).options.access.protects_all = true;
                router::Options options = shop.at(host).options();
                options.access.protects_all = true;
                shop.at(host).reconfigure(options, shop.world.now());
                shop.world.turn(host);
            }
        }
        shop.pass(seconds(30));
        shop.check_all_ran_once();
    }

    TEST_CASE("a caller that never gets a new access rule hears of it soon, after a few tries") {
        Shop shop(Scenario::linked(3, {{0, 1}, {0, 2}}));
        for (HostId host = 1; host < 3; ++host) {
            shop.serve(host);
            router::Options options = shop.at(host).options();
            options.access.rules.push_back({.service = "work"});
            shop.at(host).reconfigure(options, shop.world.now());
            shop.world.turn(host);
        }
        shop.send();
        shop.request("work", seconds(30));
        shop.pass(seconds(15));
        for (const auto& one : shop.calls) {
            CHECK(one.second.runs == 0);
            CHECK(one.second.error == "forbidden");
        }
        CHECK(shop.at(0).forwarding().counters.forwarded < 50);
    }

    TEST_CASE("a router that stops without a hand-over denies no run of its own program") {
        Shop shop(Scenario::linked(2, {{0, 1}}));
        shop.serve(0, seconds(1));
        shop.serve(1);
        shop.set_policy("reruns=1");
        shop.request("work@m0");
        const Shop::Call& request = shop.request("work@m0");
        REQUIRE(shop.reaches([&] { return request.runs == 1; }, seconds(1)));
        shop.world.stop(0);
        shop.pass(seconds(30));
        CHECK(request.outcomes == 1);
        CHECK_FALSE(request.is_not_run);
    }

    TEST_CASE("200,000 callers of one request each leave room for more") {
        Scenario mesh(Scenario::linked(2, {{0, 1}}));
        mesh.service(1, {"work"});
        std::vector<Service*> callers;
        callers.reserve(100);
        for (int i = 0; i < 100; ++i) {
            callers.push_back(&mesh.service(0));
        }
        mesh.pass(seconds(3));
        for (int round = 0; round < 2'000; ++round) {
            for (Service* caller : callers) {
                caller->send_to(mesh.world, "work");
            }
            mesh.pass(milliseconds(10));
            for (Service* caller : callers) {
                caller->detach(mesh.world);
                caller->attach(mesh.world);
            }
            mesh.pass(milliseconds(10));
        }
        CHECK(mesh.ledger.codes().empty());
        CHECK(mesh.ledger.answers() == 200'000);
    }
}

}  // namespace jetway::sim::once_tests
