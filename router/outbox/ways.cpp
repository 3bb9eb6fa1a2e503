#include "router/outbox/ways.h"

namespace jetway::router::outbox {

namespace {

constexpr std::size_t jobs_under_way_max = 1'024;
constexpr base::Duration rerun_delay = std::chrono::seconds(2);
constexpr base::Duration rules_wait_min = std::chrono::milliseconds(250);
constexpr base::Duration rules_wait_max = std::chrono::seconds(30);

// The router beside an http:// server makes the request, so that a flow reaches that far.
const MachineEntry* nearest_server(const Destination& to, const RouteTable& table) {
    const MachineEntry* nearest = nullptr;
    for (const Offer& offer : to.service->offers) {
        const MachineEntry& machine = table.machine_at(offer.machine);
        if (offer.up() && !offer.is_withdrawn && machine.reachable() &&
            (nearest == nullptr || machine.cost < nearest->cost)) {
            nearest = &machine;
        }
    }
    return to.machine != nullptr ? to.machine : nearest;
}

}  // namespace

Why Ways::why_no_instance(const Transit& message, const Destination& to, base::Instant now) const {
    const Availability& known = of_.availability;
    const std::string_view text = message.view.destination;
    const auto explained = [&](const char* code, std::string_view what) {
        return Why{code, known.machines().explain_address(what, text, now)};
    };
    if (!to.address.machine.empty() && !known.is_reachable(to.address.machine)) {
        return explained("no-route", "the machine can't be reached");
    }
    if (to.service == nullptr) {
        const bool is_cut_off = of_.neighbours.size() == 0 &&
                                (!of_.options.links.empty() || !of_.options.neighbours.empty() ||
                                 records_.keeps_members());
        return is_cut_off ? Why{"no-route", "this router has no link"}
               : known.has_heard_of(text)
                   ? explained("no-route", "no machine that can be reached has an instance")
                   : Why{"unknown", "no machine lists this service"};
    }
    if (!known.has_instance({to.service->name, to.address.machine})) {
        return explained("no-instance", "no instance is up");
    }
    // A confined member doesn't see all services.
    const envelope::Address receiver = envelope::split_address(message.view.reply_to);
    return !receiver.service.empty() &&
                   (of_.options.access.is_confined ? known.has_departed(receiver.service)
                                                   : !known.has_instance(receiver))
               ? Why{"no-instance",
                     "no instance of " + std::string(receiver.service) + " is up for its answer"}
               : Why{};
}

Way Ways::through(Transit& message, const Destination& to, const MachineEntry& machine) const {
    message.is_protected = machine.is_confined;
    Refused why = of_.access.apply_rules(message, to, {.machine = &machine});
    if (!why && machine.is_confined) {
        why = why_no_hairpin(of_.options, message.view, machine.name);
    }
    return {.why = why ? Why{"forbidden", why->text} : Why{},
            .machine = &machine,
            .is_protected = message.is_protected,
            .window = to.service != nullptr && to.service->is_asked_by_http() ? 1 : SIZE_MAX};
}

Way Ways::find(Transit& message, std::string_view present, base::Instant now) const {
    const Destination to = of_.find(message);
    if (const Refused why = why_not_reach(of_.options, to, {})) {
        return {.why = {"forbidden", why->text}};
    }
    if (Why why = why_no_instance(message, to, now); !why.code.empty()) {
        return {.why = std::move(why)};
    }
    const services::Policy& policy = *to.service->policy;
    if (policy.kind == services::Policy::Kind::pool) {
        return {.window = jobs_under_way_max};
    }
    const MachineEntry* machine = of_.table().machine(present);
    if (machine == nullptr || !machine->is_sound() || !policy.rules.empty() ||
        policy.kind == services::Policy::Kind::sticky || to.wanted.capability != 0 ||
        !of_.availability.has_instance({to.service->name, present})) {
        const Decision decision = of_.delivery_outlet.choose(message, nullptr, now);
        if (decision.outcome == Decision::Outcome::asked) {
            machine = nearest_server(to, of_.table());
        } else if (decision.leads_on()) {
            machine = decision.machine;
        } else {
            return {.why = {std::string(refusal_code(decision.refusal)),
                            std::string(decision.message)}};
        }
    }
    return machine->is_sound()
               ? through(message, to, *machine)
               : Way{.why = {"no-route", "the way to " + machine->name + " is silent"}};
}

Way Ways::back_to(Transit& message, const std::string& machine, base::Instant now) const {
    const MachineEntry* known = of_.table().machine(machine);
    if (known == nullptr || !known->reachable() || !known->is_sound()) {
        return {.why = {"in-doubt",
                        of_.availability.machines().explain(
                            "only " + machine + " knows whether the first has run", machine, now)}};
    }
    return through(message, of_.find(message), *known);
}

std::optional<base::Duration> Ways::failover_delay(Transit& message, const std::string& machine,
                                                   base::Instant now) const {
    const Way other = find(message, {}, now);
    if (!other.is_open() || (other.machine != nullptr && other.machine->name == machine)) {
        return std::nullopt;
    }
    const Reachability& machines = of_.availability.machines();
    if (of_.find(message).service->policy->reruns > 0 ||
        machines.state_of(machine) == Reachability::State::revoked ||
        machines.ended_at(machine) != base::never) {
        return rerun_delay;
    }
    const bool is_member = of_.options.deployed != nullptr ? of_.options.deployed->contains(machine)
                           : records_.keeps_members()      ? records_.roster().has(machine)
                                                           : true;
    return is_member ? std::nullopt : std::optional(Availability::flow_outage);
}

bool Ways::has_room(const Transit& message, const MachineEntry& machine, base::Instant now) const {
    const Decision decision =
        machine.self ? of_.binder.decide(message.view.destination, now, &message.view)
                     : Decision{Decision::Outcome::forwarded, 0, machine.next, &machine};
    return !decision.leads_on() || of_.delivery_outlet.has_room(message, decision);
}

bool Ways::awaits_rules(base::Instant back_at, base::Instant now) const {
    if (now >= back_at + rules_wait_max) {
        return false;
    }
    base::Duration round_trip{};
    of_.neighbours.for_each(
        [&](const Neighbour& link) { round_trip = std::max(round_trip, link.round_trip); });
    return now < back_at + rules_wait_min + 2 * round_trip || records_.is_catching_up(now);
}

}  // namespace jetway::router::outbox
