#include "sim/plan.h"

#include <algorithm>
#include <array>

#include "base/units.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using Kind = Network::Kind;

constexpr std::size_t long_job_machines_max = 6;

// No call may fail in a run with only orderly faults, or with only short stalls.
constexpr std::array orderly_faults = {Fault::upgrade,    Fault::drain,     Fault::worker_stop,
                                       Fault::direct_off, Fault::slow_path, Fault::reset};
constexpr std::array stalling_faults = {Fault::half_open, Fault::one_way, Fault::reset,
                                        Fault::rebind, Fault::pause};
// Rented machines fail like this, one at a time.
constexpr std::array machine_faults = {Fault::crash, Fault::crash, Fault::power_loss,
                                       Fault::offline, Fault::offline};
constexpr std::array farm_faults = {Fault::worker_crash, Fault::worker_hang, Fault::worker_error,
                                    Fault::revocation};
constexpr std::uint64_t farm_one_in = 4;
// These hide other problems, or take long.
constexpr std::array rare_faults = {Fault::corrupt, Fault::greedy, Fault::echo,    Fault::twin,
                                    Fault::liar,    Fault::forger, Fault::overload};

constexpr std::array scarce_faults = {Fault::twin, Fault::liar, Fault::forger, Fault::gone,
                                      Fault::slow_path};

bool can_happen(Fault fault, const Network& network) {
    switch (fault) {
        case Fault::twin:  // discovery would dial these, and they have no address
        case Fault::liar:
        case Fault::forger:
            return network.kind == Kind::written;
        case Fault::gone:
            return network.kind != Kind::written;
        case Fault::direct_off:
        case Fault::slow_path:
            return network.kind == Kind::joined && !network.has_thin_lines;
        case Fault::greedy:
        case Fault::echo:
            return !network.has_thin_lines;
        case Fault::fatal_input:  // see draw_pool()
            return false;
        default:
            return std::ranges::count(farm_faults, fault) == 0;  // see fit_farm()
    }
}

// Returns true if the plan has only stalls.
bool draw_kinds(Plan& plan, base::Random& random) {
    std::vector<Fault> possible;
    for (std::size_t i = 0; i < fault_names.size(); ++i) {
        if (can_happen(static_cast<Fault>(i), plan)) {
            possible.push_back(static_cast<Fault>(i));
        }
    }
    const std::uint64_t mix = random.below(28);
    plan.has_lone_faults = mix >= 20;
    const Fault single = plan.has_lone_faults ? machine_faults[random.below(machine_faults.size())]
                                              : possible[random.below(possible.size())];
    const std::uint64_t rare_one_in = plan.kind == Kind::written ? 3 : 8;
    const std::uint64_t one_in = 2 + random.below(5);
    for (const Fault fault : possible) {
        const auto is_among = [fault](const auto& all) {
            return std::ranges::count(all, fault) > 0;
        };
        if (mix == 0                           ? false
            : mix <= 6 || plan.has_lone_faults ? fault == single
            : mix <= 9                         ? is_among(orderly_faults) && random.below(3) != 0
            : mix <= 11                        ? is_among(stalling_faults) && random.below(2) == 0
                        : random.below(is_among(rare_faults) ? rare_one_in : one_in) == 0) {
            plan.kinds.push_back(fault);
        }
    }
    return mix == 10 || mix == 11;
}

void draw_rounds(Plan& plan, base::Random& random, bool has_only_stalls) {
    const bool has_operations =
        plan.has(Fault::upgrade) || plan.has(Fault::drain) || plan.has(Fault::worker_stop);
    const std::uint64_t has_more_rounds = random.below(2);
    for (std::uint64_t left = 1 + has_more_rounds * random.below(3); left > 0; --left) {
        const std::uint64_t kind = random.below(16);
        plan.rounds.emplace_back(milliseconds(has_only_stalls        ? 500 + random.below(5'000)
                                              : plan.has_lone_faults ? 25'000 + random.below(25'000)
                                              : kind == 0            ? random.below(90'000) + 500
                                              : kind < 5 || has_operations
                                                  ? 12'000 + random.below(18'000)
                                                  : 500 + random.below(8'000)));
    }
    plan.begins_at_start =
        !has_only_stalls && random.below(plan.kind == Kind::written ? 3 : 12) == 0;
}

// A lone fault matters most to what is under way for long. A fault that few runs have gets more
// workloads, so that it meets all of them.
std::set<Work> draw_works(const Plan& plan, base::Random& random) {
    const bool has_scarce_fault =
        std::ranges::any_of(scarce_faults, [&plan](Fault fault) { return plan.has(fault); });
    std::set<Work> works;
    for (std::size_t i = 0; i < static_cast<std::size_t>(Work::topics); ++i) {
        const auto work = static_cast<Work>(i);
        const bool is_long =
            work == Work::pool_jobs || work == Work::hairpins || work == Work::flows;
        const std::uint64_t in_ten = plan.has_lone_faults    ? (is_long ? 6 : 2)
                                     : has_scarce_fault      ? 6
                                     : work == Work::servers ? 2
                                                             : 4;
        if (random.below(10) < in_ten) {
            works.insert(work);
        }
    }
    return works;
}

void add_needed_works(Plan& plan, base::Random& random) {
    if (plan.has(Fault::slow_path) || plan.has(Fault::direct_off)) {
        plan.works.insert(Work::flows);
    }
    if (plan.has(Fault::worker_stop) && !plan.has_programs()) {
        plan.works.insert(Work::pool_jobs);
    }
    plan.has_long_job = plan.has(Work::pool_jobs) && !plan.is_farm &&
                        plan.machines() <= long_job_machines_max && random.below(32) == 0;
}

// Most farms have broken workers. Thin lines carry nothing but jobs.
void fit_farm(Plan& plan, base::Random& random) {
    if (random.below(3) == 0) {
        plan.kinds.clear();
        plan.has_lone_faults = false;
    }
    for (const Fault fault : farm_faults) {
        if (!plan.has_lone_faults && random.below(5) < 2) {
            plan.kinds.push_back(fault);
        }
    }
    if (plan.has_thin_lines) {
        std::erase_if(plan.works, [](Work work) {
            return work != Work::hairpins && work != Work::streamed_calls;
        });
    }
    plan.works.insert(Work::pool_jobs);
}

// The limits leave room for the other workloads. A confined member may set no policy.
void confine_rented(Plan& plan) {
    namespace name = service_name;
    envelope::Limits limits;
    limits.offer = limits.call = {"s*", name::open_stream, name::protected_stream, "db", "guarded"};
    limits.offer.insert(limits.offer.end(), {name::pool, name::plain, name::events});
    limits.call.push_back(name::collector);
    plan.rented_limits = std::move(limits);
    plan.topology.policies.clear();
}

// It takes a copy of `random`, so that the rest of the plan doesn't depend on these options.
void draw_pool(Plan& plan, base::Random random) {
    using std::chrono::seconds;
    constexpr std::array<std::uint32_t, 4> reruns = {1, 2, 3, 100};
    constexpr std::array lost_after = {seconds(12), seconds(30), seconds(60)};
    PoolOptions& pool = plan.pool;
    pool.reruns = random.below(2) == 0 ? reruns[random.below(reruns.size())] : 0;
    if (random.below(3) == 0 && !plan.has_long_job) {
        pool.run_timeout = seconds(16 + random.below(10));  // more than a usual job takes
    }
    if (random.below(3) == 0) {
        pool.lost_after = lost_after[random.below(lost_after.size())];
    }
    if (plan.is_farm && !plan.has_lone_faults && pool.reruns < reruns.back() &&
        random.below(3) == 0) {
        plan.kinds.push_back(Fault::fatal_input);
    }
    if (plan.is_farm && random.below(2) == 0) {
        confine_rented(plan);
    }
}

void draw_services(Plan& plan, base::Random& random) {
    Topology& topology = plan.topology;
    const std::size_t instances = 1 + random.below(3);
    topology.deal_services(1 + random.below(plan.machines()), instances);
    for (const Machine& machine : topology.machines) {
        plan.names.push_back(machine.services);
        for (const std::string& name : machine.services) {
            if (!topology.policies.contains(name) && random.below(3) != 0) {
                topology.policies.emplace(name, any_policy(random));
            }
        }
    }
    plan.answers = random.below(2) == 0;
    // A pool's slot is free only when its worker answers. Over far links, one slot takes minutes.
    if (plan.answers && !plan.is_wide_area && random.below(3) == 0) {
        topology.policies.insert_or_assign("s0", *services::parse_policy("pool"));
    }
    if (plan.has(Work::pool_jobs)) {
        draw_pool(plan, random);
    }
    const bool lists_pool = plan.has_programs() && plan.kind != Kind::joined;
    if (lists_pool) {
        topology.policies.emplace(
            service_name::pool,
            *services::parse_policy("pool" + plan.pool.text(" ", "=")));
        topology.policies.emplace(
            service_name::plain,
            *services::parse_policy("reruns=" + std::to_string(plan.plain_reruns())));
    }
    for (Machine& machine : topology.machines) {
        if (lists_pool) {
            machine.services.push_back(service_name::pool);
            if (plan.plain_reruns() > 0) {
                machine.services.push_back(service_name::plain);
            }
        }
        if (plan.has(Work::byte_streams)) {
            machine.servers = {service_name::open_stream, service_name::protected_stream};
        }
    }
}

void draw_access(Plan& plan, base::Random& random) {
    std::vector<std::string> names = {"s0", service_name::protected_stream,
                                      service_name::protected_flow};
    for (const std::string& name : {service_name::pool, service_name::plain}) {
        if (random.below(4) != 0) {
            names.push_back(name);
        }
    }
    if (plan.kind == Kind::joined && !plan.is_edited) {
        plan.shared_rules = plan.access.draw_shared(random, std::move(names), plan.topology,
                                                    plan.is_farm ? service_name::pool : "");
    } else {
        plan.access.draw(random, std::move(names), plan.topology, plan.options);
    }
}

void fit_written_settings(Plan& plan, base::Random& random, bool has_only_stalls) {
    router::Options& options = plan.options;
    // Even the shortest queue must have room for a full announcement, and for mesh.yml.
    options.terminal.queue += 4'000;
    for (const Machine& machine : plan.topology.machines) {
        options.terminal.queue += 200 * (2 + machine.services.size() + machine.servers.size());
    }
    if (plan.has(Fault::rebind)) {  // several links of a path may recover one after the other
        options.streams.patience = std::chrono::seconds(30);
    }
    if (has_only_stalls || plan.is_wide_area || random.below(2) == 0) {
        return;
    }
    plan.has_short_timeouts = true;
    options.terminal.dead_after = milliseconds(900 + random.below(2'000));
    if (std::ranges::all_of(plan.topology.links,
                            [](const Link& link) { return link.bandwidth == 0; })) {
        options.streams.patience = std::chrono::seconds(2 + random.below(14));
        options.streams.is_patience_fixed = true;
    }
}

std::string describe(const Plan& plan) {
    std::string what =
        plan.shape + " of " + std::to_string(plan.machines()) + ", " +
        (plan.kind == Kind::written ? std::to_string(plan.topology.links.size()) + " links"
                                    : std::to_string(plan.behind_nat()) + " behind NAT") +
        (plan.is_wide_area ? ", wide area" : "") + plan.pool.text(", ", "=") +
        (plan.rented_limits ? ", confined" : "") +
        plan.access.what();
    for (const Work work : plan.works) {
        what += work == *plan.works.begin() ? "; " : ", ";
        what += work_names[static_cast<std::size_t>(work)];
    }
    for (const Fault fault : plan.kinds) {
        what += fault == plan.kinds.front() ? "; faults: " : ", ";
        what += fault_names[static_cast<std::size_t>(fault)];
    }
    return what;
}

}  // namespace

std::string PoolOptions::text(const std::string& before, const std::string& equals) const {
    const auto option = [&](bool is_set, const char* key, const std::string& value) {
        return is_set ? before + key + equals + value : "";
    };
    return option(reruns > 0, "wait", "3h") + option(reruns > 0, "reruns", std::to_string(reruns)) +
           option(run_timeout.count() > 0, "run_timeout", base::format_duration(run_timeout)) +
           option(lost_after != usual_lost_after, "lost_after", base::format_duration(lost_after));
}

bool Plan::has(Fault fault) const {
    return std::find(kinds.begin(), kinds.end(), fault) != kinds.end();
}

bool Plan::has_programs() const {
    return has(Work::requests) || has(Work::hairpins) || has(Work::pool_jobs) ||
           has(Work::events) || has(Work::streamed_calls);
}

bool Plan::has_mesh_file() const {
    return kind == Kind::joined || has(Work::applies) || has(Fault::restore);
}

void draw_topics(Plan& plan, base::Random& random) {
    const bool has_scarce_fault =
        std::ranges::any_of(scarce_faults, [&plan](Fault fault) { return plan.has(fault); });
    if (!plan.has_thin_lines && random.below(3) < (has_scarce_fault ? 2U : 1U)) {
        plan.works.insert(Work::topics);
        plan.what = describe(plan);
    }
}

services::Policy any_policy(base::Random& random) {
    static constexpr std::array<std::string_view, 11> all = {
        "round-robin",
        "least-conn",
        "random",
        "weighted",
        "nearest",
        "sticky source",
        "sticky header:none",
        "fastest",
        "nearest breaker=errors:1,interval:1s,eject:500ms",
        "round-robin breaker=errors:2,eject:2s,max_ejected:100%,requests:3",
        "nearest split=v1:50,v2:50"};
    return *services::parse_policy(all[random.below(all.size())]);
}

Plan draw_plan(base::Random& random, std::size_t least, std::size_t most,
               std::optional<Network::Kind> kind, const std::set<Work>& works) {
    const bool is_farm = !kind && works.empty() && least <= farm_machines_min &&
                         most >= farm_machines_min &&
                         base::Random(base::Random(random).next()).below(farm_one_in) == 0;
    const std::uint64_t eighth = random.below(8);
    Plan plan;
    static_cast<Network&>(plan) = is_farm
                                      ? draw_farm(random, most)
                                      : draw_network(random,
                                                     kind.value_or(eighth < 5    ? Kind::joined
                                                                   : eighth == 5 ? Kind::seeded
                                                                                 : Kind::written),
                                                     least, most);
    const bool has_only_stalls = draw_kinds(plan, random);
    draw_rounds(plan, random, has_only_stalls);
    plan.works = works.empty() ? draw_works(plan, random) : works;
    if (is_farm) {
        fit_farm(plan, random);
    }
    add_needed_works(plan, random);
    draw_services(plan, random);
    if (random.below(plan.kind == Kind::joined ? 2 : 3) == 0) {
        draw_access(plan, random);
    }
    if (plan.has(Fault::greedy)) {
        // A greedy program would fill slow links for minutes, as any long transfer does.
        for (Link& link : plan.topology.links) {
            link.bandwidth = 0;
        }
    }
    if (plan.kind == Kind::written) {
        fit_written_settings(plan, random, has_only_stalls);
    }
    plan.what = describe(plan);
    return plan;
}

}  // namespace jetway::sim
