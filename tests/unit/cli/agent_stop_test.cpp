// The decisions of an agent that stops, against a model of its processes and its line.
#include "cli/agent/agent_stop.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <csignal>
#include <utility>

#include "cli/agent/process_tree.h"

namespace jetway::cli {
namespace agent_stop_test {

using std::chrono::milliseconds;
using std::chrono::seconds;

enum class End : std::uint8_t {
    signal,
    signal_to_all,
    two_signals,
    interrupt,
    dismissal,
    success,
    crash,
    revocation,
    count
};
enum class Shape : std::uint8_t {
    none,
    worker,
    script,
    deaf_script,
    forwarding_script,
    pipeline,
    stubborn_helper,
    count
};
enum class Load : std::uint8_t {
    nothing,
    upload,
    message,
    answer,
    sent_job,
    stalled,
    endless,
    count
};

constexpr pid_t script = 10;
constexpr pid_t worker = 11;
constexpr pid_t subprocess = 12;
constexpr pid_t helper = 13;
constexpr milliseconds tick{200};
constexpr std::uint64_t bytes_per_tick = 125'000;

// The worker's job takes 30 s, and the load a further 80 s.
struct Model {
    End end;
    Shape shape;
    Load load;
    AgentStop::Options options;

    AgentStop stop{options};
    base::Instant now{seconds(1)};
    base::Instant job_ends = now + seconds(30);
    TreeProcesses tree{};
    pid_t command = 0;
    std::optional<TreeStop> tree_stop{};
    std::optional<FinalDelivery> delivery{};
    int worker_signals = 0;
    bool is_job_done = false;
    bool is_job_harmed = false;
    bool has_router = true;
    std::uint64_t sent = 0;
    std::uint64_t unsent = load == Load::nothing ? 0 : 400 * bytes_per_tick;

    void start() {
        command = shape == Shape::worker ? worker : script;
        tree = {{command, {1}}, {worker, {script}}, {subprocess, {worker}}};
        if (shape >= Shape::pipeline) {
            tree[helper] = {script, shape == Shape::pipeline};
        }
    }

    void exit(pid_t pid, int status) {
        tree.erase(pid);
        if (pid == command || (pid == worker && command == script)) {
            tree.erase(std::exchange(command, 0));
            stop.on_command_ended(status, now);
        }
    }

    void signal(pid_t pid) {
        if (pid == worker || (pid == script && shape == Shape::forwarding_script)) {
            if (++worker_signals > 1) {
                exit(worker, 1);
            }
        } else if (shape != (pid == script ? Shape::deaf_script : Shape::stubborn_helper) ||
                   pid == subprocess) {
            is_job_harmed = is_job_harmed || (pid != script && tree.contains(worker));
            exit(pid, 143);
        }
    }

    void begin_end() {
        if (end == End::dismissal) {
            stop.on_dismissed(now);
        } else if (end == End::revocation) {
            stop.on_failure(6, now);
        } else if (end <= End::two_signals || shape == Shape::none) {
            stop.on_stop_signal(SIGTERM, now);
        } else if (end == End::interrupt) {
            stop.on_interrupt();
        } else {
            exit(worker, end == End::success ? 0 : 139);
        }
        worker_signals = end == End::signal_to_all || end == End::interrupt ? 1 : 0;
    }

    void step_processes() {
        if (tree.contains(worker) && now >= job_ends && worker_signals > 0) {
            is_job_done = true;
            tree.erase(subprocess);
            exit(worker, 0);
        }
        const AgentStop::Action action =
            stop.step({!tree.empty(), has_router,
                       now >= job_ends - seconds(30) + options.drain_delay, tree.contains(worker)},
                      now);
        if (action == AgentStop::Action::start) {
            start();
        } else if (action == AgentStop::Action::stop) {
            CHECK(stop.order().drains);
            for (const pid_t pid : (tree_stop ? *tree_stop : tree_stop.emplace(now))
                                       .step(tree, command, {{worker, worker_signals > 0}}, now)) {
                signal(pid);
            }
        }
        while (action == AgentStop::Action::kill && !tree.empty()) {
            exit(tree.begin()->first, 137);
        }
    }

    void step_router() {
        const router::Outbound outbound{
            .sent_bytes = sent,
            .pending_bytes = unsent,
            .connections = unsent > 0 && (load == Load::upload || load >= Load::stalled) ? 1U : 0U,
            .has_envelopes = unsent > 0 && load == Load::message,
            .has_transfer = unsent > 0 && load == Load::answer,
            .has_owned_jobs = unsent > 0 && load == Load::sent_job};
        if ((delivery ? *delivery : delivery.emplace(outbound, options.drain_timeout, now))
                .step(stop.order(), outbound, false, now) >= FinalDelivery::Verdict::done) {
            has_router = false;
            unsent > 0 ? stop.on_dropped() : void();
        } else if (unsent > 0 && load != Load::stalled) {
            sent += load == Load::answer || load == Load::sent_job ? 0 : bytes_per_tick;
            unsent -= load == Load::endless ? 0 : bytes_per_tick;
        }
    }

    void run() {
        stop.on_ready(now);
        step_processes();
        begin_end();
        for (; stop.order().phase != AgentPhase::ended && now < job_ends + seconds(900);
             now += tick) {
            if (end == End::two_signals && now == job_ends - seconds(10) &&
                stop.on_stop_signal(SIGTERM, now) && tree_stop) {
                std::ranges::for_each(tree_stop->stopping(), [this](pid_t pid) { signal(pid); });
            }
            step_processes();
            if (stop.order().phase == AgentPhase::delivering) {
                step_router();
            } else if (load == Load::sent_job &&
                       unsent > 0) {  // other machines work on it meanwhile
                unsent -= bytes_per_tick;
            }
        }
    }
};

void check(const Model& model) {
    const End end = model.end;
    const bool has_command = model.options.has_command;
    const bool is_forced = end == End::two_signals || end == End::revocation;
    const bool is_own_end = has_command && (end == End::success || end == End::crash);
    const bool awaits_jobs =
        is_own_end || end == End::dismissal || model.options.drain_timeout > seconds(0);
    const bool delivers =
        !is_forced && model.load < Load::stalled && (model.load != Load::sent_job || awaits_jobs);
    CHECK(model.stop.order().phase == AgentPhase::ended);
    CHECK(model.tree.empty() == (end != End::success || !has_command));
    CHECK(model.is_job_done == (has_command && !is_forced && !is_own_end));
    CHECK_FALSE(model.is_job_harmed);
    CHECK((model.unsent == 0) == (delivers || model.load == Load::nothing));
    CHECK((model.unsent == 0 || model.stop.exit_code() != 0));
    if (delivers && model.shape <= Shape::worker) {
        CHECK(model.stop.exit_code() == (is_own_end && end == End::crash ? 139 : 0));
    }
}

TEST_SUITE("cli.agent_stop") {
    TEST_CASE("every way to end, with every shape of command and every load") {
        constexpr int ends = static_cast<int>(End::count);
        constexpr int shapes = static_cast<int>(Shape::count);
        for (int i = 0; i < 4 * ends * shapes * static_cast<int>(Load::count); ++i) {
            const auto shape = static_cast<Shape>(i / 4 / ends % shapes);
            Model model{
                static_cast<End>(i / 4 % ends),
                shape,
                static_cast<Load>(i / 4 / ends / shapes),
                {shape != Shape::none, false, seconds(i % 2 * 5), seconds(i / 2 % 2 * 120)}};
            INFO("options ", i % 4, ", end ", static_cast<int>(model.end), ", shape ",
                 static_cast<int>(shape), ", load ", static_cast<int>(model.load));
            model.run();
            check(model);
        }
    }

    TEST_CASE("only a Ctrl-C that has ended the command gives up the jobs that it has sent") {
        const auto awaits_jobs = [](seconds later, int status) {
            AgentStop stop({.has_command = true});
            const base::Instant start{};
            stop.on_ready(start);
            stop.step({}, start);
            stop.on_interrupt();
            stop.step({}, start);
            stop.on_command_ended(status, start + later);
            stop.step({}, start + later);
            return stop.order().awaits_jobs;
        };
        CHECK(awaits_jobs(seconds(5), 0));
        CHECK(awaits_jobs(seconds(5), 1));
        CHECK_FALSE(awaits_jobs(seconds(4), 0));
        CHECK_FALSE(awaits_jobs(seconds(60), 130));
    }

    TEST_CASE("a late step after a backlog leaves the router time to read the rest") {
        using enum FinalDelivery::Verdict;
        const base::Instant start{};
        const router::Outbound backlog{.connections = 1};
        FinalDelivery delivery(backlog, {}, start);
        CHECK(delivery.step({}, backlog, false, start) == awaits_bytes);
        CHECK(delivery.step({}, {}, false, start + seconds(1)) == settles);
        CHECK(delivery.step({}, {}, false, start + seconds(2)) == done);
    }

    TEST_CASE("a command that keeps failing starts ever later, until a stop") {
        AgentStop stop({.has_command = true, .restarts = true});
        base::Instant now{};
        stop.on_ready(now);
        for (const int delay_ms :
             {500, 1'000, 2'000, 4'000, 8'000, 16'000, 32'000, 60'000, 60'000}) {
            REQUIRE(stop.step({}, now) == AgentStop::Action::start);
            stop.on_command_ended(1, now);
            CHECK(stop.step({.has_processes = true}, now) == AgentStop::Action::stop);
            now += milliseconds(delay_ms);
            CHECK(stop.step({}, now - milliseconds(1)) == AgentStop::Action::none);
        }
        stop.on_stop_signal(SIGTERM, now);
        CHECK(stop.step({}, now) == AgentStop::Action::none);
        CHECK(stop.exit_code() == 143);
    }
}

}  // namespace agent_stop_test
}  // namespace jetway::cli
