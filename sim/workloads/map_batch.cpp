#include "sim/workloads/map_batch.h"

#include <algorithm>
#include <deque>

#include "router/services/map_rule.h"
#include "sim/checks/checker.h"
#include "sim/plan.h"
#include "sim/world/program.h"

namespace jetway::sim {

namespace {

class MapBatch {
public:
    MapBatch(std::uint64_t seed, bool tells_story)
        : random_(seed),
          world_(draw_star(random_), router::Options(), seed),
          checker_({.loops = true, .envelopes = false, .story = tells_story}) {
        world_.observe(&checker_);
        for (HostId host = 0; host < world_.hosts(); ++host) {
            world_.start(host, 1'000);
        }
        for (HostId host = faulty_host; host < world_.hosts(); ++host) {
            add_worker(host);
        }
        caller_.emplace(world_, HostId{0}, 1U, Program::Events{.on_second_outcome = [this] {
                            fail("a call has ended twice");
                        }});
    }

    MapBatchOutcome run() {
        world_.run_until(world_.now() + std::chrono::seconds(5));
        for (std::uint64_t left = random_.below(5); left > 0; --left) {
            world_.at(within(10'000),
                      [this] { crash(workers_[1 + random_.below(workers_.size() - 1)], false); });
        }
        const base::Instant deadline = world_.now() + std::chrono::minutes(10);
        while (ended_ < inputs_.size() && wrong_.empty() && world_.now() < deadline) {
            place_inputs();
            make_calls();
            world_.run_until(world_.now() + std::chrono::milliseconds(100));
        }
        fail(checker_.violation());
        if (!std::ranges::all_of(inputs_, [](const Input& one) { return one.ends == 1; })) {
            fail("not every input has ended once");
        }
        return {wrong_.empty() ? "" : "the map: " + wrong_, checker_.lines()};
    }

private:
    using Rule = services::MapRule;
    static constexpr HostId faulty_host = 1;
    // The fatal input runs apart after two crashes. One of them can take a neighbour twice.
    static constexpr std::size_t shared_losses_max = 3;

    struct Input {
        Rule::Item item{};
        bool is_waiting = true;
        std::size_t ends = 0;
        std::size_t shared_losses = 0;  // that the fatal input has caused
        std::size_t own_failures = 0;   // that no caller could have blamed on the worker
    };
    struct Worker {
        std::string address;
        std::unique_ptr<Program> program{};
        bool has_joined = false;
        bool has_met_fatal = false;
    };
    struct Call {
        Worker* worker = nullptr;
        std::function<void()> finish{};  // set while it waits for an input
        base::Instant idle_until{};
        std::optional<std::size_t> input{};
        bool had_choice = false;
    };

    static Topology draw_star(base::Random& random) {
        Topology star = Topology::of(3 + random.below(3));
        star.policies.emplace(service_name::pool, *services::parse_policy("pool wait=3h"));
        for (MachineId next = 1; next < star.machines.size(); ++next) {
            star.machines[next].services.push_back(service_name::pool);
            star.links.emplace_back(Link{.a = next, .b = 0, .b_dials = false}).latency =
                std::chrono::milliseconds(1 + random.below(80));
        }
        return star;
    }

    base::Instant within(std::uint64_t ms) {
        return world_.now() + std::chrono::milliseconds(1 + random_.below(ms));
    }
    void fail(const std::string& why) { wrong_ = wrong_.empty() ? why : wrong_; }
    static bool is_faulty(const Worker& worker) { return worker.program->host() == faulty_host; }
    bool knows_sound_worker() const {
        return std::ranges::any_of(workers_, [](const Worker& one) {
            return one.has_joined && !is_faulty(one) && !one.program->has_ended();
        });
    }

    void add_worker(HostId host) {
        Worker& worker = workers_.emplace_back(
            Worker{"client-" + std::to_string(workers_.size()) + "@" + world_.host(host).name});
        Program::Events events;
        events.on_job = [](const Program::Job& /*job*/) { return base::Duration{}; };
        events.on_cancelled = [this](std::uint64_t /*number*/) { fail("a call was cancelled"); };
        events.go_on = [this, &worker](const Program::Job& job, std::function<void()> finish) {
            if (!calls_.contains(job.number) || calls_[job.number].worker != nullptr) {
                return fail("a call has begun twice");
            }
            calls_[job.number] = {&worker, std::move(finish),
                                  world_.now() + std::chrono::seconds(15)};
            worker.has_joined = true;
            rule_.on_joined(worker.address, false, world_.now());
            place_inputs();
        };
        events.reply_to = [this, host](std::uint64_t number) {
            return Program::Reply{.fails = host == faulty_host && calls_.at(number).input};
        };
        worker.program = std::make_unique<Program>(
            world_, host, static_cast<std::uint32_t>(random_.next()), std::move(events));
        worker.program->serve(service_name::pool, static_cast<int>(1 + random_.below(4)));
    }

    void crash(Worker& worker, bool is_by_input) {
        if (worker.program->has_ended()) {
            return;
        }
        worker.has_met_fatal = is_by_input;
        worker.program->kill();
        world_.at(within(3'000), [this, host = worker.program->host()] { add_worker(host); });
        if (is_by_input && ++kills_ > options_.losses_max) {
            fail("the fatal input has killed too many workers");
        }
    }

    void make_calls() {
        const auto queued = std::ranges::count_if(
            calls_, [](const auto& one) { return one.second.worker == nullptr; });
        for (auto left = std::ranges::count_if(inputs_, &Input::is_waiting) - queued; left > 0;
             --left) {
            calls_[++last_call_] = {};
            caller_->request({.destination = service_name::pool, .number = last_call_},
                             std::bind_front(&MapBatch::on_call_ended, this, last_call_));
        }
    }

    void place_inputs() {
        for (auto& [number, call] : calls_) {
            for (std::size_t index = 0; call.finish && index < inputs_.size(); ++index) {
                if (inputs_[index].is_waiting &&
                    rule_.may_run(inputs_[index].item, call.worker->address, world_.now())) {
                    place(index, call);
                }
            }
            if (call.finish && world_.now() >= call.idle_until) {
                world_.at(world_.now(), std::exchange(call.finish, {}));
            }
        }
    }

    void place(std::size_t index, Call& call) {
        Worker& worker = *call.worker;
        inputs_[index].is_waiting = false;
        rule_.on_placed(inputs_[index].item, worker.address);
        call.input = index;
        call.had_choice = knows_sound_worker();
        const std::function<void()> finish = std::exchange(call.finish, {});
        if (index == fatal_ && !is_faulty(worker)) {
            world_.at(within(500), [this, &worker] { crash(worker, true); });
        } else {
            world_.at(within(is_faulty(worker) ? 50 : 4'000), finish);
        }
    }

    void on_call_ended(std::uint64_t number, const base::Error& error) {
        const Call call = std::move(calls_.extract(number).mapped());
        if (call.input) {
            on_input_ended(*call.input, call,
                           error.code.empty()       ? Rule::Ending::done
                           : error.code == "failed" ? fault_
                                                    : Rule::Ending::lost);
        }
        if (call.worker != nullptr) {
            rule_.on_left(call.worker->address, world_.now());
        }
        place_inputs();
    }

    void on_input_ended(std::size_t index, const Call& call, Rule::Ending ending) {
        Input& input = inputs_[index];
        const std::string name = "input " + std::to_string(index) + " at " + call.worker->address;
        if (ending == Rule::Ending::lost && !call.worker->program->has_ended()) {
            fail(name + " was lost without a crash");
        } else if (ending == Rule::Ending::lost && call.worker->has_met_fatal && index != fatal_ &&
                   ++input.shared_losses > shared_losses_max) {
            fail(name + " was lost with the fatal input again and again");
        } else if (ending == fault_) {
            const bool is_early =
                ending == Rule::Ending::failed && ++failures_ <= Rule::failures_in_row_max;
            input.own_failures += is_early || !call.had_choice || !knows_sound_worker() ? 1U : 0U;
        }
        const Rule::Verdict verdict =
            rule_.on_ended(input.item, call.worker->address, ending, world_.now());
        input.is_waiting = verdict == Rule::Verdict::again;
        input.ends += input.is_waiting ? 0U : 1U;
        ended_ += input.is_waiting ? 0U : 1U;
        world_.story(name + (input.is_waiting                 ? " runs again"
                             : verdict == Rule::Verdict::done ? " is done"
                                                              : " has failed"));
        if (verdict == Rule::Verdict::failed && input.item.losses < options_.losses_max &&
            input.own_failures <= options_.retries) {
            fail(name + " has failed without faults of its own");
        }
    }

    base::Random random_;
    World world_;
    Checker checker_;
    Rule::Options options_{.retries = random_.below(3)};
    Rule rule_{options_};
    Rule::Ending fault_ = random_.below(2) == 0 ? Rule::Ending::failed : Rule::Ending::unfit;
    std::vector<Input> inputs_ = std::vector<Input>(10 + random_.below(40));
    std::size_t fatal_ = random_.below(inputs_.size());
    std::map<std::uint64_t, Call> calls_;
    std::deque<Worker> workers_;  // the faulty one is the first
    std::optional<Program> caller_;
    std::uint64_t last_call_ = 0;
    std::size_t ended_ = 0;
    std::size_t failures_ = 0;
    std::size_t kills_ = 0;
    std::string wrong_;
};

}  // namespace

MapBatchOutcome run_map_batch(std::uint64_t seed, bool tells_story) {
    return MapBatch(seed, tells_story).run();
}

}  // namespace jetway::sim
