#include "sim/job_run.h"

#include <algorithm>
#include <array>
#include <set>

#include "sim/job_ledger.h"
#include "sim/seeded_run.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr base::Duration longest_job = std::chrono::hours(1);
constexpr base::Duration job_timeout = 3 * longest_job;
constexpr base::Duration shutdown_grace = seconds(4);
constexpr base::Duration restart_timeout = seconds(5);
constexpr base::Duration load_time = seconds(12);  // around each operation
constexpr std::size_t machines_max = 6;
constexpr int unlimited_slots = 1'000;

const std::string pool = "pool";
const std::string plain = "plain";

Topology draw_farm(base::Random& random, const RunOptions& options) {
    const std::size_t most = std::clamp<std::size_t>(options.most_machines, 3, machines_max);
    Topology topology;
    if (random.below(2) == 0) {
        topology = draw_seeded_network(random, {.least_machines = 3, .most_machines = most});
    } else {
        constexpr std::array kinds = {"line", "star", "ring", "random"};
        const char* kind = kinds.at(random.below(kinds.size()));
        topology = *make_topology(kind, 3 + random.below(most - 2), random);
        for (Link& link : topology.links) {
            link.latency = std::chrono::microseconds(50 + random.below(30'000));
            link.b_dials = random.below(2) == 0;
        }
    }
    topology.policies[pool] = {.kind = services::Policy::Kind::pool};
    for (Machine& machine : topology.machines) {
        machine.services = {pool};
    }
    return topology;
}

router::Options draw_options(base::Random& random) {
    router::Options options;
    options.history = 100;
    options.access.protects_all = random.below(3) == 0;
    return options;
}

class JobRun {
public:
    JobRun(std::uint64_t seed, const RunOptions& options)
        : random_(seed),
          options_(draw_options(random_)),
          has_long_job_(random_.below(16) == 0),
          world_(draw_farm(random_, options), options_, ~seed),
          checker_({.envelopes = false, .story = options.story}) {
        outcome_.seed = seed;
        outcome_.machines = world_.hosts();
        outcome_.what = std::string("jobs on a ") + (is_seeded() ? "seeded " : "") + "mesh of " +
                        std::to_string(world_.hosts()) +
                        (options_.access.protects_all ? ", end to end" : "") +
                        (has_long_job_ ? ", one of an hour" : "");
        world_.observe(&checker_);
    }

    Outcome run() {
        const base::Instant begin = world_.now();
        for (HostId host = 0; host < world_.hosts(); ++host) {
            world_.host(host).has_state = true;
            world_.start(host, ++incarnation_);
        }
        start_programs();
        pass(seconds(20));
        if (has_long_job_) {
            send_job(random_.below(2) == 0 ? pool : plain, random_.below(2) == 0, longest_job);
        }
        for (std::uint64_t left = 2 + random_.below(4); left > 0 && is_good(); --left) {
            operate();
            wait_until([this] { return world_.now() >= load_ends_; }, load_time);
        }
        if (!wait_until([this] { return ledger_.first_unfinished().empty(); },
                        unfinished_timeout())) {
            ledger_.note_violation(ledger_.first_unfinished());
        }
        pass(2 * restart_timeout);  // a second outcome would come by then
        outcome_.violation =
            checker_.violation().empty() ? ledger_.violation() : checker_.violation();
        outcome_.note_totals(world_, checker_, begin);
        outcome_.sent = outcome_.jobs = ledger_.size();
        return std::move(outcome_);
    }

private:
    struct Worker {
        std::string service;
        int slots = 1;
        Program* program = nullptr;
    };

    bool is_seeded() const { return !world_.topology().seeds.empty(); }
    bool is_good() const { return ledger_.violation().empty() && checker_.violation().empty(); }
    HostId any_host() { return static_cast<HostId>(random_.below(world_.hosts())); }
    base::Duration up_to(base::Duration most) {
        return std::chrono::microseconds(
            random_.below(static_cast<std::uint64_t>(base::to_microseconds(most)) + 1));
    }
    base::Duration unfinished_timeout() const {
        return (has_long_job_ ? longest_job : base::Duration{}) + std::chrono::minutes(20);
    }
    void pass(base::Duration time) { world_.run_until(world_.now() + time); }
    bool wait_until(const std::function<bool()>& is_done, base::Duration timeout) {
        const base::Instant deadline = world_.now() + timeout;
        while (is_good() && !is_done() && world_.now() < deadline) {
            pass(milliseconds(250));
        }
        return is_done();
    }

    // --- Programs

    Program& start_program(HostId host, std::function<base::Duration(const Program::Job&)> on_job) {
        const auto on_trouble = [this, host](const std::string& why) {
            world_.story(why);
            if (why.find("is drained, and detached") == std::string::npos) {
                ledger_.note_violation("a program at " + world_.host(host).name + ": " + why);
            }
        };
        return *programs_.emplace_back(std::make_unique<Program>(
            world_, host, static_cast<std::uint32_t>(random_.next()),
            Program::Events{.on_job = std::move(on_job), .on_trouble = on_trouble}));
    }

    void start_worker(Worker& worker, HostId host) {
        worker.program = &start_program(host, [this, &worker](const Program::Job& job) {
            world_.story("job " + std::to_string(job.number) + " begins at " +
                         world_.host(worker.program->host()).name);
            if (worker.program->jobs() > static_cast<std::size_t>(worker.slots)) {
                ledger_.note_violation("a worker has more jobs than slots");
            }
            return ledger_.on_run(job, 0);
        });
        worker.program->serve(worker.service, worker.slots);
    }

    void start_programs() {
        for (std::uint64_t left = (has_long_job_ ? 2 : 1) + random_.below(3); left > 0; --left) {
            const int slots = static_cast<int>((has_long_job_ ? 2 : 1) + random_.below(2));
            start_worker(workers_.emplace_back(Worker{pool, slots}), any_host());
        }
        for (std::uint64_t left = 1 + random_.below(2); left > 0; --left) {
            start_worker(workers_.emplace_back(Worker{plain, unlimited_slots}), any_host());
        }
        for (std::uint64_t left = 1 + random_.below(2); left > 0; --left) {
            callers_.push_back(&start_program(any_host(), {}));
        }
        listeners_ = 2 + random_.below(3);
        for (std::uint64_t listener = 0; listener < listeners_; ++listener) {
            const HostId host = any_host();
            listening_hosts_.insert(host);
            start_program(host, [this, host, listener](const Program::Job& job) {
                return ledger_.on_run(job, broadcasts_.contains(job.number) ? host : listener);
            }).serve("events", unlimited_slots);
        }
        collector_ = any_host();
        start_program(collector_, [this](const Program::Job& answer) {
            ledger_.on_outcome(answer.number, answer.error, answer.is_duplicate);
            return base::Duration{};
        }).serve("collect", unlimited_slots);
    }

    // --- Load

    Program& any_caller() { return *callers_[random_.below(callers_.size())]; }

    void send_job(const std::string& service, bool is_hairpin, base::Duration length) {
        const std::uint64_t number =
            ledger_.add({.destination = service, .length = length, .has_outcome = true});
        Program& caller = any_caller();
        world_.story("job " + std::to_string(number) + " leaves " +
                     world_.host(caller.host()).name);
        if (is_hairpin) {
            const bool names_machine = random_.below(2) == 0;
            caller.send(service, number,
                        names_machine ? "collect@" + world_.host(collector_).name : "collect");
        } else {
            caller.request(service, number, job_timeout, [this, number](const std::string& error) {
                ledger_.on_outcome(number, error, false);
            });
        }
    }

    void send_any() {
        const base::Duration length =
            up_to(random_.below(4) == 0 ? seconds(15) : milliseconds(300));
        const std::uint64_t kind = random_.below(9);
        if (kind < 4) {
            send_job(pool, kind < 2, length);
        } else if (kind < 6 && !is_plain_paused_) {
            send_job(plain, kind == 4, length);
        } else if (kind == 6 && !is_plain_paused_) {
            any_caller().send(plain, ledger_.add({.destination = plain, .length = length}), {});
        } else if (kind > 6 && !are_events_paused_) {
            const std::string to = kind == 7 ? "events@*" : "events@**";
            const std::uint64_t number = ledger_.add(
                {.destination = to, .takers = kind == 7 ? listening_hosts_.size() : listeners_});
            if (kind == 7) {
                broadcasts_.insert(number);
            }
            world_.story("event " + std::to_string(number) + " leaves");
            any_caller().send(to, number, {});
        }
    }

    // Most envelopes leave in the first seconds, while the operation begins.
    void begin_load() {
        load_ends_ = world_.now() + load_time;
        for (std::uint64_t left = 10 + random_.below(50); left > 0; --left) {
            world_.at(world_.now() + up_to(random_.below(3) == 0 ? load_time : seconds(3)),
                      [this] { send_any(); });
        }
        pass(seconds(1) + up_to(seconds(1)));
    }

    // --- Operations

    void operate() {
        const std::uint64_t kind = random_.below(4);
        if (kind < 2) {
            begin_load();
            restart_router(any_host());
        } else if (kind == 2) {
            restart_worker(workers_[random_.below(workers_.size())]);
        } else {
            drain(any_host());
        }
    }

    void restart_router(HostId host) {
        world_.shut_down(host, shutdown_grace);
        pass(random_.below(4) == 0 ? restart_timeout : up_to(restart_timeout));
        world_.start(host, ++incarnation_);
        pass(seconds(2));
    }

    // Only a pool keeps jobs for a worker that restarts, and an envelope in a tunnel can't turn to
    // another machine (docs/reliability.md).
    bool must_pause_plain(const std::function<bool(const Worker&)>& leaves) const {
        return options_.access.protects_all ||
               std::ranges::none_of(workers_, [&](const Worker& one) {
                   return one.service == plain && !leaves(one);
               });
    }

    void restart_worker(Worker& worker) {
        is_plain_paused_ =
            worker.service == plain &&
            must_pause_plain([&worker](const Worker& one) { return &one == &worker; });
        begin_load();
        const HostId host = worker.program->host();
        world_.story("a worker of " + worker.service + " at " + world_.host(host).name +
                     " gets SIGTERM");
        worker.program->terminate();
        if (random_.below(3) == 0) {
            restart_router(host);
        }
        if (!wait_until([&worker] { return worker.program->has_ended(); }, unfinished_timeout())) {
            ledger_.note_violation("a worker doesn't end");
        }
        pass(up_to(seconds(3)));
        start_worker(worker, host);
        pass(seconds(2));
        is_plain_paused_ = false;
    }

    // A drained machine relays nothing and takes no answers to hairpins, so not each one may be.
    bool may_drain(HostId host) const {
        const std::vector<Link>& links = world_.topology().links;
        const auto degree = std::ranges::count_if(
            links, [host](const Link& link) { return link.a == host || link.b == host; });
        const bool is_leaf = is_seeded() ? world_.topology().machines[host].site != 0 : degree == 1;
        return is_leaf && host != collector_ &&
               std::ranges::any_of(workers_, [host](const Worker& one) {
                   return one.service == pool && one.program->host() != host;
               });
    }

    void drain(HostId host) {
        if (!may_drain(host)) {
            return;
        }
        const auto is_there = [host](const Worker& one) { return one.program->host() == host; };
        is_plain_paused_ = must_pause_plain(is_there);
        are_events_paused_ = listening_hosts_.contains(host);
        begin_load();
        router::ControlRequest request{.name = "drain"};
        request.flags["all"] = true;
        world_.ask(host, request);
        if (!wait_until([&] { return world_.host(host).router->drained_all(); },
                        unfinished_timeout())) {
            ledger_.note_violation("the drain of " + world_.host(host).name + " doesn't end");
        }
        if (std::ranges::any_of(workers_, [&](const Worker& one) {
                return is_there(one) && one.program->jobs() > 0;
            })) {
            ledger_.note_violation(world_.host(host).name + " is drained while a job runs there");
        }
        if (random_.below(2) == 0) {
            restart_router(host);
        }
        request.name = "undrain";
        world_.ask(host, request);
        pass(seconds(2));
        is_plain_paused_ = are_events_paused_ = false;
    }

    base::Random random_;
    router::Options options_;
    bool has_long_job_;
    World world_;
    Checker checker_;
    JobLedger ledger_;
    std::vector<std::unique_ptr<Program>> programs_;
    std::deque<Worker> workers_;
    std::vector<Program*> callers_;
    std::size_t listeners_ = 0;
    std::set<HostId> listening_hosts_;
    std::set<std::uint64_t> broadcasts_;  // the numbers of events to `@*`
    HostId collector_ = 0;
    base::Instant load_ends_{};
    bool is_plain_paused_ = false;
    bool are_events_paused_ = false;
    std::uint64_t incarnation_ = 1'000;
    Outcome outcome_;
};

}  // namespace

Outcome run_jobs(std::uint64_t seed, const RunOptions& options) {
    return JobRun(seed, options).run();
}

}  // namespace jetway::sim
