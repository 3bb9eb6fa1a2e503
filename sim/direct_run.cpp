#include "sim/direct_run.h"

#include <algorithm>

#include "sim/seeded_run.h"
#include "sim/stream_load.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::size_t direct_machines_max = 12;
constexpr std::string_view open_sink = "sink";
constexpr base::Duration plain_link_time = seconds(2);
constexpr base::Duration punched_link_time = seconds(10);
// After faults, an idle link of a leaf may take a minute to fail, and attempts have backed off.
constexpr base::Duration direct_heal_time = seconds(75);
constexpr base::Duration direct_return_time = seconds(150);

struct Setting {
    Topology topology;
    router::Options options;
    Access access;
};

Setting draw_setting(base::Random& random, RunOptions options) {
    options.most_machines =
        std::clamp(direct_machines_max, options.least_machines, options.most_machines);
    Setting setting{.topology = draw_seeded_network(random, options), .options = {}, .access = {}};
    Topology& topology = setting.topology;
    topology.neighbours = 2;
    const std::uint64_t nats = random.next();
    for (MachineId id = 0; id < topology.machines.size(); ++id) {
        Machine& machine = topology.machines[id];
        machine.nat =
            machine.site == 0 ? Nat::resets : static_cast<Nat>((nats >> 8 * machine.site) % 3);
        machine.relays = id < topology.seeds.size() || random.below(5) != 0;
        machine.servers = {std::string(StreamLoad::open_service), std::string(Access::of_streams)};
    }
    // These delays cause no penalties, so only faults change routes.
    const bool is_narrow = random.below(3) == 0;
    for (Link& link : topology.links) {
        if (topology.machines[link.a].site != topology.machines[link.b].site) {
            link.latency = std::chrono::microseconds(5'000 + random.below(2'000));
        }
        link.bandwidth = is_narrow ? 20'000'000 : 0;
    }
    setting.options.history = 100;
    setting.options.direct_links = true;
    setting.options.gossip.link_quality = false;
    setting.options.terminal.idle_interval = seconds(20);
    if (random.below(2) == 0) {
        setting.access.draw(random, topology, setting.options);
    }
    return setting;
}

class DirectRun {
public:
    DirectRun(std::uint64_t seed, const RunOptions& options)
        : random_(seed),
          setting_(draw_setting(random_, options)),
          world_(setting_.topology, setting_.options, ~seed),
          checker_({.envelopes = false, .story = options.story}),
          faults_(world_, checker_, services_, random_.next()),
          load_(world_, setting_.access, seed) {
        outcome_.seed = seed;
        outcome_.machines = world_.hosts();
        outcome_.what =
            "direct links among " + std::to_string(world_.hosts()) + setting_.access.what();
        world_.observe(&checker_);
        world_.tap_links([this](const envelope::Frame& frame) {
            if (setting_.access.is_on()) {
                fail(setting_.access.wrong_on_link(frame, ledger_));
            }
        });
    }

    Outcome run() {
        const base::Instant begin = world_.now();
        start_machines();
        pass(seconds(25));
        for (const auto phase : {&DirectRun::orderly, &DirectRun::with_faults, &DirectRun::again}) {
            if (outcome_.violation.empty()) {
                (this->*phase)();
            }
            for (const std::string& wrong :
                 {checker_.violation(), ledger_.repeated(), ledger_.damaged(), load_.breach(),
                  wrong_with_served()}) {
                fail(wrong);
            }
        }
        outcome_.note_totals(world_, checker_, faults_, begin);
        outcome_.sent = ledger_.entries().size();
        outcome_.streams = load_.programs.opened();
        return std::move(outcome_);
    }

private:
    struct Flow {
        HostId from = 0;
        HostId to = 0;
        std::string destination;
        base::Duration interval{};
        std::size_t padding_max = 0;
    };

    void fail(const std::string& why) {
        outcome_.violation = outcome_.violation.empty() ? why : outcome_.violation;
    }
    void pass(base::Duration time) { world_.run_until(world_.now() + time); }
    HostId any_host() { return static_cast<HostId>(random_.below(world_.hosts())); }
    const Machine& machine(HostId id) const { return world_.topology().machines[id]; }

    void start_machines() {
        for (HostId id = 0; id < world_.hosts(); ++id) {
            Host& host = world_.host(id);
            host.certificate = {.names = {host.name}, .key = "key of " + host.name};
            host.options.direct_links = random_.below(12) != 0;
            host.options.terminal.idle_interval = seconds(machine(id).relays ? 20 : 50);
            world_.story(host.name + " is at " + machine(id).address + " in site " +
                         std::to_string(machine(id).site) + " with NAT " +
                         std::to_string(static_cast<int>(machine(id).nat)) +
                         (machine(id).relays ? "" : ", and relays nothing"));
            world_.at(world_.now() + milliseconds(random_.below(2'000)),
                      [this, id] { world_.start(id, 1'000); });
            const std::vector names = {std::string(open_sink), std::string(Access::of_envelopes)};
            services_.emplace_back(std::make_unique<Service>(id, names, ledger_, true))
                ->attach(world_);
        }
        for (std::uint64_t i = 2 + random_.below(4); i > 0; --i) {
            const HostId from = any_host();
            const HostId to = any_host();
            const std::string service(random_.below(2) == 0 ? open_sink : Access::of_envelopes);
            if (from != to && !setting_.access.is_rogue(machine(from).name) &&
                !setting_.access.is_rogue(machine(to).name)) {
                flows_.push_back({from, to, service + "@" + machine(to).name,
                                  milliseconds(random_.below(2) == 0 ? 2 + random_.below(20) : 200),
                                  random_.below(3) == 0 ? std::size_t{300'000} : 0});
            }
        }
    }

    // A flow is fast only around the moments at which its path changes. That keeps a run short.
    void send(std::size_t index, std::uint64_t round) {
        const Flow& flow = flows_[index];
        if (round != round_) {
            return;
        }
        const bool is_changing = world_.now() < fast_until_ && !is_settled_direct(flow);
        if (world_.runs(flow.from)) {
            const bool is_large = is_changing && flow.padding_max > 0 && random_.below(30) == 0;
            services_[flow.from]->send_to(world_, flow.destination,
                                          is_large ? random_.below(flow.padding_max) : 0);
        }
        world_.at(world_.now() + (is_changing ? flow.interval : milliseconds(250)),
                  [this, index, round] { send(index, round); });
    }
    void begin_flows() {
        ++round_;
        for (std::size_t i = 0; i < flows_.size(); ++i) {
            send(i, round_);
        }
    }

    const router::Neighbour* link_of(HostId from, HostId to) const {
        const router::Router* router = world_.host(from).router.get();
        return router != nullptr ? router->neighbours().direct_to(machine(to).name) : nullptr;
    }
    bool is_settled_direct(const Flow& flow) const {
        const router::Neighbour* link = link_of(flow.from, flow.to);
        return link != nullptr && !link->is_opening && world_.now() >= toggle_until_ &&
               world_.now() - link->since > milliseconds(200);
    }
    bool is_allowed(const std::string& destination, HostId from) const {
        const envelope::Address to = envelope::split_address(destination);
        return setting_.access.promises(to.service, machine(from).name, to.machine);
    }
    bool needs_punch(const Flow& flow) const {
        const std::size_t a = machine(flow.from).site;
        const std::size_t b = machine(flow.to).site;
        return a != b && a != 0 && b != 0;
    }
    // Names a flow that the network would let go directly, and that doesn't.
    std::string why_relayed(bool with_punches) const {
        for (const Flow& flow : flows_) {
            const bool is_closed = needs_punch(flow) &&
                                   (!with_punches || machine(flow.from).nat == Nat::random_ports ||
                                    machine(flow.to).nat == Nat::random_ports);
            if (is_closed || !is_allowed(flow.destination, flow.from) ||
                !world_.host(flow.from).options.direct_links ||
                !world_.host(flow.to).options.direct_links ||
                world_.topology()
                        .links[world_.topology().link_between(flow.from, flow.to)]
                        .latency > milliseconds(100)) {
                continue;
            }
            const router::DirectPaths::Path path =
                world_.host(flow.from).router->direct_paths().path_to(machine(flow.to).name);
            if (path.state != "direct" && path.state != "neighbour") {
                return machine(flow.from).name + " has no direct link to " + machine(flow.to).name +
                       ": " + std::string(path.state) + ", " + path.why;
            }
        }
        return {};
    }

    void set_direct_links(HostId id, bool is_on) {
        Host& host = world_.host(id);
        world_.story(host.name + (is_on ? " turns direct links on" : " turns direct links off"));
        host.options.direct_links = is_on;
        router::Options options = host.router->options();
        options.direct_links = is_on;
        host.router->reconfigure(std::move(options), world_.now());
        world_.turn(id);
    }

    // A path that discovery doesn't dial gets so slow that the routed one is better.
    void slow_down_a_link() {
        for (const Flow& flow : flows_) {
            // A link that carries nothing has too few PINGs to notice it so soon.
            if (needs_punch(flow) && is_allowed(flow.destination, flow.from) &&
                link_of(flow.from, flow.to) != nullptr) {
                world_.story("the path between " + machine(flow.from).name + " and " +
                             machine(flow.to).name + " gets slow");
                world_.degrade(world_.topology().link_between(flow.from, flow.to),
                               milliseconds(250), 0);
                pass(seconds(15));
                const router::Neighbour* link = link_of(flow.from, flow.to);
                return fail(link != nullptr && !link->is_opening
                                ? machine(flow.from).name + " keeps a slow direct link"
                                : "");
            }
        }
    }

    void orderly() {
        ledger_.expect_delivery();
        fast_until_ = world_.now() + seconds(3);
        begin_flows();
        load_.connect_until(world_.now() + seconds(12), true);
        pass(plain_link_time);
        fail(why_relayed(false));
        pass(punched_link_time - plain_link_time);
        fail(why_relayed(true));
        outcome_.direct_flows = static_cast<std::uint64_t>(std::ranges::count_if(
            flows_, [this](const Flow& flow) { return link_of(flow.from, flow.to) != nullptr; }));
        if (!flows_.empty()) {
            const Flow& flow = flows_[random_.below(flows_.size())];
            const HostId end = random_.below(2) == 0 ? flow.from : flow.to;
            const bool was_on = world_.host(end).options.direct_links;
            toggle_until_ = world_.now() + milliseconds(600);
            fast_until_ = world_.now() + seconds(4);
            pass(milliseconds(300 + random_.below(100)));
            set_direct_links(end, false);
            pass(milliseconds(random_.below(500)));
            set_direct_links(end, was_on);
            pass(seconds(4));
        }
        if (random_.below(3) == 0) {
            slow_down_a_link();
        }
        end_flows(1);
        fail(ledger_.reordered());
        for (const auto& [number, entry] : ledger_.entries()) {
            if (is_allowed(entry.destination, entry.from) &&
                (entry.delivered != 1 || entry.unmarked != 1 || entry.answered != 1 ||
                 entry.unmarked_answers != 1)) {
                fail("envelope " + std::to_string(number) + " to " + entry.destination +
                     " or its answer was repeated or marked, and no fault explains it");
            }
        }
    }

    // All envelopes from the number `first` on must have arrived.
    void end_flows(std::uint64_t first) {
        ++round_;
        pass(seconds(3));
        for (const auto& [number, entry] : ledger_.entries()) {
            if (number >= first && entry.answered == 0 &&
                is_allowed(entry.destination, entry.from)) {
                fail("envelope " + std::to_string(number) + " to " + entry.destination +
                     " got no answer, and no fault explains it: " + entry.refusal.detail);
            }
        }
    }

    void with_faults() {
        static constexpr std::array kinds = {Fault::cut,    Fault::half_open, Fault::reset,
                                             Fault::crash,  Fault::pause,     Fault::restart,
                                             Fault::rebind, Fault::slow};
        const std::uint64_t span = 1'000 + random_.below(8'000);
        const base::Instant until = world_.now() + milliseconds(span);
        fast_until_ = world_.now() + seconds(1);
        begin_flows();
        load_.programs.allow_resets(true);
        load_.connect_until(until, true);
        for (std::uint64_t i = random_.below(6); i > 0; --i) {
            const Fault fault = kinds[random_.below(kinds.size())];
            world_.at(world_.now() + milliseconds(random_.below(span)),
                      [this, fault, until] { faults_.inject(fault, until); });
        }
        for (const Flow& flow : flows_) {
            const std::size_t link = world_.topology().link_between(flow.from, flow.to);
            world_.at(world_.now() + milliseconds(random_.below(span)),
                      [this, link, kind = random_.below(4)] {
                          kind == 0   ? world_.cut(link)
                          : kind == 1 ? world_.stall(link, true, random_.below(2) == 0)
                          : kind == 2 ? world_.rebind(link)
                                      : world_.reset(link, true);
                      });
        }
        pass(until - world_.now());
        faults_.end_all();
        for (std::size_t link = 0; link < world_.topology().links.size(); ++link) {
            world_.mend(link);
        }
        world_.story("all faults have ended");
        ++round_;
        pass(direct_heal_time);
    }

    void again() {
        const std::uint64_t first = ledger_.entries().size() + 1;
        begin_flows();
        const base::Instant last = world_.now() + direct_return_time;
        while (!why_relayed(true).empty() && world_.now() < last) {
            pass(seconds(1));
        }
        fail(why_relayed(true));
        end_flows(first);
        for (int i = 0; i < 300 && !load_.are_over(); ++i) {
            pass(seconds(1));
        }
        fail(load_.are_over() ? load_.programs.wrong() : "a byte stream has not ended");
        pass(router::DirectLinks::idle_timeout + seconds(5));
        for (HostId id = 0; id < world_.hosts(); ++id) {
            if (world_.host(id).router->direct_paths().links().size() > 0) {
                // The last traffic can cause an attempt after a long backoff.
                pass(router::DirectLinks::idle_timeout + seconds(5));
                break;
            }
        }
        for (HostId id = 0; id < world_.hosts(); ++id) {
            const router::Router& router = *world_.host(id).router;
            fail(router.direct_paths().links().size() > 0
                     ? machine(id).name + " keeps an idle direct link"
                     : "");
            fail(!machine(id).relays &&
                         router.neighbours().size() > discovery::LeafChoice::links_max
                     ? machine(id).name + " relays nothing, and has more than two links"
                     : "");
        }
        const std::vector<std::uint32_t> costs = least_costs(world_, 0);
        fail(std::ranges::count(costs, envelope::infinity) > 0 ? "the mesh is split" : "");
        for (int i = 0; i < 30 && !checker_.unsettled(world_).empty(); ++i) {
            pass(seconds(1));
        }
        fail(checker_.unsettled(world_));
    }

    std::string wrong_with_served() const {
        for (const auto& [number, entry] : ledger_.entries()) {
            if (entry.delivered > 0 && !is_allowed(entry.destination, entry.from)) {
                return entry.destination + " has served " + machine(entry.from).name +
                       ", although an access rule excludes it";
            }
        }
        return {};
    }

    base::Random random_;
    Setting setting_;
    World world_;
    Checker checker_;
    Ledger ledger_;
    std::vector<std::unique_ptr<Service>> services_;
    Faults faults_;
    StreamLoad load_;
    std::vector<Flow> flows_;
    std::uint64_t round_ = 0;  // the flows of earlier rounds have ended
    base::Instant fast_until_{};
    base::Instant toggle_until_{};
    Outcome outcome_;
};

}  // namespace

Outcome run_direct(std::uint64_t seed, const RunOptions& options) {
    return DirectRun(seed, options).run();
}

}  // namespace jetway::sim
