#include "sim/liveness.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using std::chrono::seconds;

constexpr base::Duration busy_time = seconds(3);
constexpr base::Duration slow_delivery_time = seconds(7);  // on top of that
constexpr base::Duration tunnel_setup_time = seconds(15);
constexpr std::uint64_t quiet_seconds_max = 150;  // an idle stream asks once a minute
constexpr std::size_t quiet_machines_max = 6;     // the pings of more take too long to simulate
constexpr int requests_per_round = 10;

// True if the destination doesn't exist, or if an access rule, a breaker or a short queue has refused
// the request.
bool is_by_design(const Ledger::Entry& entry, const Plan& plan) {
    const std::string service = entry.destination.substr(0, entry.destination.find('@'));
    const std::string& caller = plan.topology.machines[entry.from].name;
    const bool exists = std::any_of(
        plan.topology.machines.begin(), plan.topology.machines.end(), [&](const Machine& machine) {
            const auto& names = machine.services;
            return (entry.destination == service || entry.everywhere ||
                    entry.destination == service + "@" + machine.name) &&
                   std::find(names.begin(), names.end(), service) != names.end() &&
                   plan.access.promises(service, caller, machine.name);
        });
    return !exists || entry.refusal.code == "overloaded" ||
           entry.refusal.detail.find("`breaker`") != std::string::npos;
}

void send_requests(World& world, base::Random& random,
                   const std::vector<std::unique_ptr<Service>>& services) {
    for (int i = 0; i < requests_per_round; ++i) {
        Service& from = *services[random.below(services.size())];
        const Service& to = *services[random.below(services.size())];
        if (!to.names().empty()) {
            const std::string& name = to.names()[random.below(to.names().size())];
            from.send_to(world, i % 2 == 0 ? name : name + "@" + world.host(to.host()).name);
        }
    }
    world.run_until(world.now() + busy_time);
}

}  // namespace

bool is_harmless(const Plan& plan) {
    return plan.rides_out() || std::all_of(plan.kinds.begin(), plan.kinds.end(),
                                           [](Fault fault) { return fault == Fault::reset; });
}

void expect_no_failures(const Plan& plan, StreamLoad& load, Ledger& ledger) {
    // Choosing another instance costs hops, too.
    const std::size_t hops_needed =
        std::max<std::size_t>(router::Options().hop_limit, plan.topology.machines.size());
    if (plan.options.hop_limit < hops_needed || plan.has(Fault::corrupt)) {
        return;
    }
    ledger.expect_delivery();
    load.programs.expect_no_breaks();
}

std::string wrong_without_faults(World& world, const Plan& plan, StreamLoad& load,
                                 const std::vector<std::unique_ptr<Service>>& services,
                                 Ledger& ledger) {
    if (plan.has(
            Fault::restart)) {  // until then, what a breaker refuses waits, and gets `no-route`
        world.run_until(world.now() + router::Returning::patience);
    }
    expect_no_failures(plan, load, ledger);
    const std::uint64_t earlier = ledger.entries().size();
    const bool goes_quiet = world.hosts() <= quiet_machines_max;
    if (plan.streams) {
        load.programs.allow_resets(true);
        load.programs.keep_some_quiet(goes_quiet);
        load.connect_until(world.now() + busy_time, true);
    }
    send_requests(world, load.random, services);
    if (goes_quiet) {
        world.run_until(world.now() + seconds(load.random.below(quiet_seconds_max)));
        load.programs.keep_some_quiet(false);
        send_requests(world, load.random, services);
    }
    const bool has_slow_links = std::any_of(plan.topology.links.begin(), plan.topology.links.end(),
                                            [](const Link& link) { return link.bandwidth > 0; });
    if (plan.wide_area || has_slow_links) {
        world.run_until(world.now() + slow_delivery_time);
    }
    // A new tunnel takes three more round trips, over links that may be far.
    const auto is_on_its_way = [&](const auto& one) {
        return one.first > earlier && one.second.delivered + one.second.refused == 0;
    };
    if (plan.access.is_on() && std::ranges::any_of(ledger.entries(), is_on_its_way)) {
        world.run_until(world.now() + tunnel_setup_time);
    }
    for (const auto& [number, entry] : ledger.entries()) {
        const bool is_lost = (number > earlier || plan.rides_out()) &&
                             entry.delivered + entry.refused == 0 && !plan.gets_no_slot(entry);
        if (entry.must_arrive && (is_lost || (entry.refused > 0 && !is_by_design(entry, plan)))) {
            return "envelope " + std::to_string(number) + " to " + entry.destination + " was " +
                   (is_lost ? "lost"
                            : "refused with " + entry.refusal.code + " (" + entry.refusal.detail +
                                  ")") +
                   ", and no fault explains it";
        }
    }
    return {};
}

}  // namespace jetway::sim
