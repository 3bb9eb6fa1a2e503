#include "sim/seeded_run.h"

#include <algorithm>
#include <utility>

#include "sim/applies.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr base::Duration heal_timeout = seconds(5);
constexpr base::Duration heal_timeout_without_seeds = seconds(10);
constexpr base::Duration rest_time = seconds(15);  // long enough for all spare links to be dropped
constexpr base::Duration settle_timeout = seconds(30);
constexpr base::Duration whole_check_interval = milliseconds(100);
// One end may drop a link that the other end still wants. That one dials at once, and requests wait.
constexpr base::Duration redial_time = milliseconds(200);

// Names two running machines that no links connect. Empty if there are none.
std::string why_split(const World& world) {
    const auto from = static_cast<HostId>(world.hosts() - 1);  // it is no seed, so it runs
    const std::vector<std::uint32_t> costs = least_costs(world, from);
    for (HostId to = 0; to < world.hosts(); ++to) {
        if (world.runs(to) && costs[to] == envelope::infinity) {
            return world.host(from).name + " doesn't reach " + world.host(to).name;
        }
    }
    return {};
}

class SeededRun {
public:
    SeededRun(std::uint64_t seed, const RunOptions& options)
        : random_(seed),
          world_(draw_seeded_network(random_, options), router_options(), ~seed),
          checker_({.envelopes = false, .story = options.story}),
          faults_(world_, checker_, services_, random_.next()) {
        outcome_.seed = seed;
        outcome_.machines = world_.hosts();
        outcome_.what = "seeded mesh of " + std::to_string(world_.hosts()) + ", " +
                        std::to_string(behind_nat()) + " behind NAT";
        world_.observe(&checker_);
        for (const Machine& machine : world_.topology().machines) {
            world_.story(machine.name + " is at " + machine.address + " in site " +
                         std::to_string(machine.site));
        }
    }

    Outcome run() {
        const base::Instant begin = world_.now();
        for (HostId host = 0; host < world_.hosts(); ++host) {
            world_.at(begin + milliseconds(random_.below(2'000)),
                      [this, host] { world_.start(host, 1'000); });
            const std::vector<std::string> names = {"s" + std::to_string(host)};
            services_.emplace_back(std::make_unique<Service>(host, names, ledger_))->attach(world_);
        }
        pass(seconds(2));
        if (outcome_.seed % 16 == 0) {
            outcome_.what += ", with mesh.yml";
            applies_.emplace(world_, ~outcome_.seed).apply();
        }
        if (recovers()) {
            random_.below(2) == 0 ? mix_faults() : long_outage();
            faults_.end_all();
            if (recovers() && random_.below(2) == 0) {
                behind_nat() == 0 ? partition_without_seeds() : restarts_without_seeds();
            }
        }
        outcome_.note_totals(world_, checker_, faults_, begin);
        outcome_.sent = ledger_.entries().size();
        return std::move(outcome_);
    }

private:
    static router::Options router_options() {
        router::Options options;
        options.history = 100;
        options.keeps_members = true;
        return options;
    }

    std::size_t behind_nat() const {
        const std::vector<Machine>& all = world_.topology().machines;
        return static_cast<std::size_t>(
            std::count_if(all.begin(), all.end(), [](const auto& one) { return one.site != 0; }));
    }

    void pass(base::Duration time) { world_.run_until(world_.now() + time); }
    void pass_outage() {
        pass_with_applies(milliseconds(random_.below(random_.below(8) == 0 ? 90'000 : 12'000)));
    }
    void pass_with_applies(base::Duration time) {
        if (applies_ && has_issuer_) {
            applies_->schedule(world_.now() + time);
        }
        pass(time);
    }

    void mix_faults() {
        static constexpr std::array kinds = {Fault::cut,    Fault::half_open, Fault::reset,
                                             Fault::crash,  Fault::pause,     Fault::partition,
                                             Fault::restart};
        const std::uint64_t span = 500 + random_.below(10'000);
        const base::Instant until = world_.now() + milliseconds(span);
        for (std::uint64_t i = 1 + random_.below(12); i > 0; --i) {
            const Fault fault = kinds[random_.below(kinds.size())];
            world_.at(world_.now() + milliseconds(random_.below(span)),
                      [this, fault, until] { faults_.inject(fault, until); });
        }
        pass_with_applies(until - world_.now());
    }

    // The seeds restart, the sites lose the Internet, or the network falls into three parts.
    void long_outage() {
        const std::uint64_t kind = random_.below(3);
        kind == 0 ? stop_seeds() : partition(kind == 1);
        pass_outage();
    }

    void stop_seeds() {
        for (const MachineId seed : world_.topology().seeds) {
            world_.announce_stop(seed);
            pass(milliseconds(100 + random_.below(1'000)));
            world_.stop(seed);
        }
    }

    void partition(bool by_site) {
        const Topology& topology = world_.topology();
        std::vector<std::size_t> part;
        part.reserve(topology.machines.size());
        for (const Machine& machine : topology.machines) {
            part.push_back(by_site ? machine.site : random_.below(3));
        }
        const bool is_silent = random_.below(2) == 0;
        for (std::size_t i = 0; i < topology.links.size(); ++i) {
            if (part[topology.links[i].a] != part[topology.links[i].b]) {
                is_silent ? world_.stall(i, true, true) : world_.cut(i);
            }
        }
    }

    void partition_without_seeds() {
        has_issuer_ = false;
        stop_seeds();
        if (recovers()) {
            partition(false);
            pass_outage();
            for (std::size_t i = 0; i < world_.topology().links.size(); ++i) {
                world_.mend(i);
            }
            recovers();
        }
    }

    // If another machine is public, it must hold the sites together, also when all others restart.
    void restarts_without_seeds() {
        const Topology& topology = world_.topology();
        if (topology.machines.size() - behind_nat() == topology.seeds.size()) {
            return;
        }
        outcome_.what += ", loses its seeds";
        heal_timeout_ = heal_timeout_without_seeds;
        for (const MachineId seed : topology.seeds) {
            world_.crash(seed, random_.below(2) == 0);
        }
        if (!recovers()) {
            return;
        }
        const bool is_all = random_.below(2) == 0;
        for (HostId host = 0; host < world_.hosts(); ++host) {
            if (world_.runs(host) && (is_all || random_.below(3) == 0)) {
                world_.crash(host, false);
                world_.at(world_.now() + milliseconds(random_.below(2'000)), [this, host] {
                    world_.start(host, world_.host(host).options.incarnation + 1);
                });
            }
        }
        pass(seconds(2));
        recovers();
    }

    // Every router must know of each member, also of those that are off.
    std::string wrong_with_members() const {
        for (HostId at = 0; at < world_.hosts(); ++at) {
            for (HostId id = 0; world_.runs(at) && id < world_.hosts(); ++id) {
                const router::Roster& roster = world_.host(at).router->records().roster();
                const std::string& name = world_.host(id).name;
                if (id != at &&
                    (!roster.has(name) ||
                     roster.find_missing(name, world_.now()).has_value() == world_.runs(id))) {
                    return "the roster of " + world_.host(at).name + " is wrong about " + name;
                }
            }
        }
        return {};
    }

    bool recovers() {
        world_.story("all faults have ended");
        std::string wrong = wrong_with_recovery();
        wrong = wrong.empty() ? wrong_with_members() : wrong;
        wrong = wrong.empty() && applies_ ? applies_->wrong_at_rest() : wrong;
        outcome_.violation = checker_.violation().empty() ? wrong : checker_.violation();
        return outcome_.violation.empty();
    }

    std::string wrong_with_recovery() {
        const base::Instant since = world_.now();
        base::Instant whole_at = since;
        while (world_.now() < since + rest_time || !checker_.unsettled(world_).empty()) {
            pass(whole_check_interval);
            const base::Duration time = world_.now() - since;
            const std::string split = why_split(world_);
            if (split.empty()) {
                whole_at = world_.now();
            } else if (world_.now() - whole_at > redial_time) {
                outcome_.settled_after = std::max(outcome_.settled_after, time);
                if (time >= heal_timeout_) {
                    return "the mesh is split " + std::to_string(time / milliseconds(1)) +
                           " ms after the last fault: " + split;
                }
            }
            if (time >= heal_timeout_ && time < rest_time - seconds(2)) {
                send_request();
            }
            if (time >= settle_timeout) {
                return "it has not settled after the last fault: " + checker_.unsettled(world_);
            }
        }
        for (const auto& [number, entry] : ledger_.entries()) {
            if (entry.delivered == 0) {
                return "envelope " + std::to_string(number) + " to " + entry.destination +
                       " did not arrive, and no fault explains it: " + entry.refusal.detail;
            }
        }
        return behind_nat() == 0 ? wrong_with_link_count() : std::string();
    }

    void send_request() {
        Service& from = *services_[random_.below(services_.size())];
        const Service& to = *services_[random_.below(services_.size())];
        if (world_.runs(from.host()) && world_.runs(to.host())) {
            from.send_to(world_, to.names().front());
        }
    }

    std::string wrong_with_link_count() const {
        std::size_t ends = 0;
        for (HostId host = 0; host < world_.hosts(); ++host) {
            if (world_.runs(host)) {
                world_.host(host).router->neighbours().for_each([&](const auto&) { ++ends; });
            }
        }
        return ends > (world_.topology().neighbours + 1) * world_.hosts()
                   ? "the mesh keeps " + std::to_string(ends / 2) + " links"
                   : std::string();
    }

    base::Random random_;
    World world_;
    Checker checker_;
    Ledger ledger_;
    std::vector<std::unique_ptr<Service>> services_;
    Faults faults_;
    std::optional<Applies> applies_;
    bool has_issuer_ = true;
    base::Duration heal_timeout_ = heal_timeout;
    Outcome outcome_;
};

}  // namespace

Topology draw_seeded_network(base::Random& random, const RunOptions& options) {
    const std::size_t span = options.most_machines - options.least_machines + 1;
    const std::size_t machines =
        options.least_machines +
        std::min({random.below(span), random.below(span), random.below(span)});
    Topology topology = *make_topology("mesh", machines, random);
    topology.neighbours = 2 + 2 * random.below(3);
    const std::size_t seeds = 1 + random.below(std::min<std::size_t>(3, machines - 1));
    std::vector<std::size_t> site_sizes(random.below(3) == 0 ? 1 : 2 + random.below(4));
    const std::string prefix = "m" + std::to_string(random.below(1000)) + "-";  // shuffles the ring
    for (MachineId id = 0; id < machines; ++id) {
        Machine& machine = topology.machines[id];
        machine.name = prefix + std::to_string(id);
        machine.site = id < seeds ? 0 : random.below(site_sizes.size());
        machine.address = (machine.site == 0 ? "203.0.113." : "192.168.1.") +
                          std::to_string(++site_sizes[machine.site]) + ":9001";
        if (id < seeds) {
            topology.seeds.push_back(id);
        }
    }
    for (Link& link : topology.links) {
        const bool is_local = topology.machines[link.a].site == topology.machines[link.b].site;
        link.a_dials = link.b_dials = false;
        link.latency = std::chrono::microseconds(50 + random.below(is_local ? 1'000 : 30'000));
    }
    return topology;
}

Outcome run_seeded(std::uint64_t seed, const RunOptions& options) {
    return SeededRun(seed, options).run();
}

}  // namespace jetway::sim
