#include "sim/run.h"

#include <algorithm>

#include "sim/checks/recovery.h"
#include "sim/faults/faults.h"
#include "sim/workloads/broken_delivery.h"
#include "sim/workloads/durable_messages.h"
#include "sim/workloads/lagging_consumers.h"
#include "sim/workloads/map_batch.h"
#include "sim/workloads/message_load.h"
#include "sim/workloads/pipeline.h"
#include "sim/workloads/servers.h"
#include "sim/workloads/topic_load.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr base::Duration start_time = seconds(2);  // all machines have started by then
constexpr base::Duration calm_time = seconds(3);
constexpr std::uint64_t quiet_seconds_max = 150;  // an idle stream asks once a minute
constexpr std::size_t quiet_machines_max = 6;     // the pings of more take too long to simulate

Plan plan_for(base::Random& random, base::Random& topic_random, const RunOptions& options) {
    Plan plan = draw_plan(random, options.least_machines, options.most_machines, options.network, options.works);
    if (options.draws_topics && options.works.empty()) {
        draw_topics(plan, topic_random);
    }
    plan.options.takes_shortcuts = options.takes_shortcuts;
    if (options.is_tracing) {
        plan.options.tracing = {"http://collector", tracing::million / 5};
    }
    return plan;
}

// Adds the routes of every router to the story.
void add_tables(const World& world, std::vector<std::string>& story) {
    for (HostId host = 0; host < world.hosts(); ++host) {
        if (!world.host(host).router) {
            continue;
        }
        const gossip::Gossip& gossip = world.host(host).router->gossip();
        story.push_back(world.host(host).name + ", number " +
                                 std::to_string(gossip.sequence()));
        for (const gossip::Gossip::MachineView& machine : gossip.machines()) {
            std::string line = "  " + std::string(machine.machine) + ":";
            for (const gossip::LearnedRoute& route : machine.routes) {
                const std::optional<HostId> next = world.neighbour(host, route.link);
                static constexpr std::array<std::string_view, 3> states = {"", " feasible",
                                                                           " unfeasible"};
                line += " via " + (next ? world.host(*next).name : "nobody") + " (" +
                        std::to_string(route.sequence) + ", " +
                        std::to_string(route.announced_cost) + ") cost " +
                        std::to_string(route.cost) +
                        std::string(states[static_cast<std::size_t>(route.state)]);
            }
            story.push_back(line);
        }
    }
}

class Run {
public:
    Run(std::uint64_t seed, const RunOptions& options)
        : random_(seed),
          topic_random_(~seed),
          plan_(plan_for(random_, topic_random_, options)),
          world_(plan_.topology, plan_.options, random_.next()),
          judge_(plan_, world_, timeline_, paths_, options.without),
          checker_({.loops = !(plan_.corrupts_bytes() && judge_.grants(Exemption::corrupted_bytes)),
                    .envelopes = plan_.has(Work::messages),
                    // If only the way back is too long, a tunnel waits for its timeout.
                    .tunnels = !(plan_.has_low_hop_limit() && judge_.grants(Exemption::hop_limit)),
                    .story = options.story}) {
        outcome_.seed = seed;
        world_.observe(&checker_);
        plan_.set_up(world_, random_);
        add_workloads();
        if (plan_.access.is_on()) {
            world_.tap_links([this](const envelope::Frame& frame) {
                breach_ = breach_.empty() ? plan_.access.wrong_on_link(frame, stage_.ledger) : breach_;
            });
        }
    }

    Outcome run() {
        const base::Instant begin = world_.now();
        Faults faults(stage_, {calls_.get(), flows_.get(), applies_.get()}, random_.next());
        start_machines();
        watch_paths();
        if (!plan_.begins_at_start) {
            stage_.pass(start_time);
            recovery_.await_rest();
            play_calm(false);
        }
        for (std::size_t round = 0; round < plan_.rounds.size() && stage_.is_good(); ++round) {
            play_faults(faults, plan_.rounds[round]);
        }
        play_calm(plan_.machines() <= quiet_machines_max);
        for (Workload* workload : workloads_) {
            if (stage_.is_good()) {
                workload->finish();
            }
        }
        if (stage_.is_good()) {
            recovery_.await_rest();
        }
        for (const std::unique_ptr<Service>& service : stage_.services) {
            if (service->holding() > 0) {
                judge_.fail_unless_corrupted(stage_.name(service->host()) +
                                             ": a service was told to hold, and never to resume");
            }
        }
        outcome_.simulated = world_.now() - begin;
        return conclude();
    }

private:
    template <typename Load, typename... More>
    void add(std::unique_ptr<Load>& load, bool is_wanted, More&... more) {
        if (is_wanted) {
            load = std::make_unique<Load>(stage_, more..., random_.next());
            workloads_.push_back(load.get());
        }
    }

    // The flows come last, because their last check needs a mesh without traffic.
    void add_workloads() {
        add(messages_, true);
        add(streams_, true);
        add(calls_, plan_.has_programs(), *streams_);
        add(servers_, plan_.has(Work::servers));
        add(applies_, plan_.has_mesh_file());
        if (plan_.has(Work::topics)) {
            topics_ = std::make_unique<TopicLoad>(stage_, topic_random_.next());
            workloads_.push_back(topics_.get());
        }
        add(flows_, plan_.has(Work::flows));
    }

    void start_machines() {
        const std::uint64_t spread =
            random_.below(2) == 0 ? 1 : static_cast<std::uint64_t>(start_time / milliseconds(1));
        for (HostId host = 0; host < world_.hosts(); ++host) {
            const std::uint64_t incarnation = 1000 + random_.below(1000);
            world_.at(world_.now() + milliseconds(random_.below(spread)), [this, host, incarnation] {
                if (world_.host(host).life == 0) {
                    world_.start(host, incarnation);
                }
            });
        }
    }

    void watch_paths() {
        constexpr base::Duration interval = milliseconds(250);
        const base::Instant now = world_.now();
        if (now <= std::max(watch_paths_until_, checker_.last_change() + 4 * interval) ||
            (now - base::Instant()) % (20 * interval) == base::Duration{}) {
            paths_.sample();
        }
        world_.at(now + interval, [this] { watch_paths(); });
    }

    void run_until(base::Instant until) {
        while (world_.now() < until && stage_.is_good()) {
            world_.run_until(std::min(until, world_.now() + milliseconds(500)));
        }
    }

    void begin_workloads(const Period& period) {
        for (Workload* workload : workloads_) {
            workload->begin(period);
        }
    }

    void play_calm(bool goes_quiet) {
        if (!stage_.is_good()) {
            return;
        }
        const Mark mark = begin_period("a calm period begins");
        if (goes_quiet) {
            begin_workloads({world_.now() + calm_time, true, true});
            run_until(world_.now() + calm_time + seconds(random_.below(quiet_seconds_max)));
        }
        begin_workloads({world_.now() + calm_time, true});
        run_until(world_.now() + calm_time);
        review(mark);
    }

    // A machine goes for good only when the others know it and each other, and so have a way to
    // find each other again.
    void play_faults(Faults& faults, base::Duration length) {
        const Mark mark = begin_period("a round of faults begins");
        const base::Instant until = world_.now() + length;
        watch_paths_until_ = until + seconds(10);
        std::vector<Fault> kinds = plan_.kinds;
        if (timeline_.is_starting(world_.now())) {
            std::erase(kinds, Fault::gone);
        }
        const std::uint64_t most = length > seconds(10) ? 2 + kinds.size() : 8 + 4 * kinds.size();
        const std::uint64_t count = plan_.has_lone_faults ? 1 : std::max<std::uint64_t>(kinds.size(), 1 + random_.below(most));
        const base::Instant latest = plan_.has_lone_faults ? world_.now() + length / 2 : until;
        for (std::uint64_t left = kinds.empty() ? 0 : count; left > 0; --left) {
            const Fault fault = kinds[left <= kinds.size() ? left - 1 : random_.below(kinds.size())];
            world_.at(stage_.any_time(random_, latest), [this, &faults, fault, until] {
                faults.inject(fault, until);
                paths_.sample();
            });
        }
        begin_workloads({until});
        run_until(std::max(until, mark.time + start_time) + milliseconds(1));
        while (faults.is_operating() && stage_.is_good()) {
            stage_.pass(milliseconds(100));
        }
        faults.end_all();
        world_.story("all faults have ended");
        outcome_.settled_after = std::max(outcome_.settled_after, recovery_.await_rest());
        review(mark);
    }

    // The beginning of a period.
    struct Mark {
        base::Instant time;
        std::uint64_t returned;
    };
    Mark begin_period(const std::string& story) {
        world_.story(story);
        stage_.ledger.expect_delivery();
        return {world_.now(), stage_.returned()};
    }

    void review(const Mark& since) {
        recovery_.await_outcomes();
        for (Workload* workload : workloads_) {
            if (stage_.is_good()) {
                workload->review();
            }
        }
        Ledger& ledger = stage_.ledger;
        for (const std::string& wrong :
             {ledger.repeated(), ledger.answered_twice(), ledger.denied_run(), ledger.damaged()}) {
            judge_.fail_safety_unless_corrupted(wrong);
        }
        const std::vector<const Incident*> incidents = timeline_.during(since.time, world_.now());
        const bool has_path_changed =
            plan_.corrupts_bytes() || checker_.last_change() >= since.time ||
            stage_.returned() != since.returned || stage_.pool_changed_at >= since.time ||
            std::ranges::any_of(incidents, [](const Incident* one) {
                return one->effect != Effect::none && one->effect != Effect::stall;
            });
        judge_.fail_unless(has_path_changed ? std::optional(Exemption::path_changed) : std::nullopt,
                           ledger.reordered());
        ledger.forget_reordered();
    }

    Outcome conclude() {
        // A breach and a broken invariant matter more than whatever has followed from them.
        const bool has_breach = !breach_.empty() && !(plan_.corrupts_bytes() &&
                                                      judge_.grants(Exemption::corrupted_bytes));
        outcome_.violation = has_breach                     ? breach_
                             : checker_.violation().empty() ? judge_.violation()
                                                            : checker_.violation();
        outcome_.is_unsafe = has_breach || !checker_.violation().empty() || judge_.is_unsafe();
        outcome_.what = plan_.what;
        outcome_.machines = plan_.machines();
        outcome_.fingerprint = world_.fingerprint();
        outcome_.output_hash = world_.output_hash();
        outcome_.story = checker_.lines();
        if (checker_.tracing() && !outcome_.violation.empty()) {
            add_tables(world_, outcome_.story);
        }
        count(outcome_);
        return std::move(outcome_);
    }

    void count(Totals& totals) const {
        totals.runs = 1;
        totals.joined_runs = plan_.kind == Network::Kind::joined && !plan_.is_edited ? 1 : 0;
        totals.events = world_.events();
        totals.states = checker_.states();
        totals.followed = checker_.routes_followed();
        totals.choices = checker_.choices();
        totals.jobs = calls_ ? calls_->calls() : 0;
        totals.sent = stage_.ledger.entries().size() + totals.jobs;
        totals.answered = stage_.ledger.answers();
        totals.streams = streams_->opened();
        totals.connections = servers_ ? servers_->connections() : 0;
        totals.direct_flows = flows_ ? flows_->direct_flows() : 0;
        totals.protected_served = stage_.protected_served;
        totals.forbidden = stage_.forbidden;
        totals.meetings = timeline_.meetings();
        totals.exemptions = judge_.counts();
        totals.overlaps = judge_.overlaps();
        for (auto& [key, group] : totals.overlaps.failures) {
            group = {group.calls, 1, outcome_.seed};
        }
        for (const Incident& incident : timeline_.incidents()) {
            ++totals.faults[static_cast<std::size_t>(incident.fault)];
        }
        for (HostId host = 0; host < world_.hosts(); ++host) {
            const router::Router* router = world_.host(host).router.get();
            totals.holds += router != nullptr ? router->forwarding().counters.holds_sent : 0;
        }
    }

    base::Random random_;
    base::Random topic_random_;
    Plan plan_;
    World world_;
    Timeline timeline_;
    PathLog paths_{world_};
    base::Instant watch_paths_until_{};
    Judge judge_;
    Checker checker_;
    Stage stage_{plan_, world_, checker_, timeline_, judge_};
    std::unique_ptr<MessageLoad> messages_;
    std::unique_ptr<StreamLoad> streams_;
    std::unique_ptr<CallLoad> calls_;
    std::unique_ptr<Servers> servers_;
    std::unique_ptr<Applies> applies_;
    std::unique_ptr<TopicLoad> topics_;
    std::unique_ptr<FlowLoad> flows_;
    std::vector<Workload*> workloads_;
    Recovery recovery_{stage_, workloads_};
    std::string breach_;
    Outcome outcome_;
};

template <std::size_t Size>
void add_each(std::array<std::uint64_t, Size>& sums, const std::array<std::uint64_t, Size>& more) {
    std::ranges::transform(sums, more, sums.begin(), std::plus());
}

}  // namespace

void Totals::add(const Totals& more) {
    for (const auto count :
         {&Totals::runs, &Totals::joined_runs, &Totals::events, &Totals::states, &Totals::followed,
          &Totals::sent, &Totals::answered, &Totals::choices, &Totals::streams,
          &Totals::connections, &Totals::holds, &Totals::protected_served, &Totals::forbidden,
          &Totals::jobs, &Totals::direct_flows}) {
        this->*count += more.*count;
    }
    simulated += more.simulated;
    add_each(faults, more.faults);
    add_each(exemptions, more.exemptions);
    overlaps.add(more.overlaps);
    for (std::size_t fault = 0; fault < meetings.size(); ++fault) {
        add_each(meetings[fault], more.meetings[fault]);
    }
}

std::vector<std::string> Totals::unmet_pairs() const {
    std::vector<std::string> pairs;
    for (std::size_t fault = 0; fault < fault_names.size(); ++fault) {
        for (std::size_t work = 0; work < work_names.size(); ++work) {
            if (meetings[fault][work] == 0) {
                pairs.push_back(std::string(work_names[work]) + " and " +
                                std::string(fault_names[fault]));
            }
        }
    }
    return pairs;
}

Outcome run(std::uint64_t seed, const RunOptions& options) {
    Outcome outcome = Run(seed, options).run();
    for (const auto run_delivery : {run_broken_delivery, run_lagging_consumers, run_durable_messages}) {
        if (outcome.violation.empty() && options.works.empty()) {
            PipelineOutcome delivery = run_delivery(seed, options.story);
            if (!delivery.violation.empty()) {
                outcome.violation = std::move(delivery.violation);
                outcome.story = std::move(delivery.story);
            }
        }
    }
    if (outcome.violation.empty() && seed % 2 == 0 && options.works.empty()) {
        if (PipelineOutcome pipeline = run_pipeline(seed, options.story);
            !pipeline.violation.empty()) {
            outcome.violation = std::move(pipeline.violation);
            outcome.story = std::move(pipeline.story);
        }
    }
    if (outcome.violation.empty() && seed % 2 == 1 && options.works.empty()) {
        if (MapBatchOutcome map = run_map_batch(seed, options.story); !map.violation.empty()) {
            outcome.violation = std::move(map.violation);
            outcome.story = std::move(map.story);
        }
    }
    return outcome;
}

}  // namespace jetway::sim
