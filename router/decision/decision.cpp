#include "router/decision/decision.h"

#include <algorithm>
#include <charconv>
#include <set>

#include "envelope/address.h"

namespace jetway::router {

namespace {

using Outcome = Decision::Outcome;

Decision refused(Refusal refusal, std::string_view message, const char* cause = "") {
    return {.refusal = refusal, .message = message, .cause = cause};
}

// Refuses an envelope because its destination is unknown or malformed.
Decision unknown(std::string_view text, std::string_view message, const char* cause = "") {
    return envelope::valid_address(text)
               ? refused(Refusal::no_route, message, cause)
               : refused(Refusal::bad_envelope,
                         "`destination` must be `service`, `service@machine`, `service@*`, "
                         "`service@**` or `?capability`");
}

constexpr std::string_view not_listed = "no machine that can be reached lists this service";
constexpr std::string_view not_listed_there = "that machine does not list this service";
constexpr std::string_view not_reached = "the machine can't be reached";
constexpr std::string_view none_is_up = "the service is known, but no instance of it is up";

constexpr std::string_view breakers_open =
    "its instances have failed too often, or have too many requests: see `breaker` in its policy";

constexpr std::string_view no_capability = "no instance that is up has that capability";

constexpr std::string_view no_share = "the split gives no share to the versions that are up";

bool has_only_withdrawn(const ServiceEntry& service) {
    return std::ranges::any_of(service.offers, &Offer::up) &&
           std::ranges::all_of(service.offers,
                               [](const Offer& one) { return !one.up() || one.is_withdrawn; });
}

bool fits(const Destination& to, const services::Candidate& one,
          const envelope::EnvelopeView* call) {
    return to.wanted.can(one.capabilities) &&
           ((to.address.everywhere() && !is_request(call)) ||
            to.service->policy->split.admits(one.version, to.wanted.version));
}

// The reason why no instance of a listed service can take an envelope.
std::string_view why_no_instance(const Destination& to) {
    const ServiceEntry& service = *to.service;
    const bool any =
        service.balancing != nullptr && (!service.instances.empty() || !service.here.empty());
    const auto is_withdrawn_here = [](const Offer& one) {
        return one.here != 0 && one.is_withdrawn;
    };
    return any && to.wanted.capability != 0 ? no_capability
           : has_only_withdrawn(service) || (!to.address.machine.empty() &&
                                             std::ranges::any_of(service.offers, is_withdrawn_here))
               ? no_share
           : any && service.policy->breaker.on() ? breakers_open
           : service.takes() == Takes::envelopes ? none_is_up
                                                 : service.connecting->instead;
}

// The same for a byte stream.
std::string_view why_no_stream(const ServiceEntry& service, Takes what) {
    if (const auto worst = std::ranges::max_element(service.offers, {}, &Offer::standing);
        worst != service.offers.end() && worst->standing != Standing::good) {
        return worst->standing == Standing::disputed
                   ? "the service has several primaries, and nobody knows which was promoted last: "
                     "stop all but one"
                   : "only an old primary is up, and another server was promoted later";
    }
    if (has_only_withdrawn(service)) {
        return no_share;
    }
    if (std::ranges::count(service.offers, envelope::Health::standby, &Offer::health) > 0) {
        return "a standby takes no connections, and no primary can take this one";
    }
    const bool has_some = what == Takes::ninep ? service.ninep : service.streams;
    return has_some || service.takes() == what ? none_is_up
           : service.envelopes
               ? "the service takes envelopes, not connections: use `jetway request`"
               : "the service is a 9P file server: its files are under /svc, see `jetway 9p`";
}

// True if it isn't enough to take one of the nearest instances.
bool needs_candidates(const Destination& to) {
    return to.service->balancing != nullptr &&
           (to.wanted.capability != 0 || to.service->policy->needs_state());
}

// No instance of a listed service can take an envelope.
Decision without_instance(const Destination& to) {
    if (!to.service->is_asked_by_http() || to.address.service.starts_with('?')) {
        return refused(Refusal::no_instance, why_no_instance(to));
    }
    return {.outcome = Outcome::asked};
}

// An instance behind a suspect link is the last resort.
void leave_out_suspect(std::vector<services::Candidate>& candidates) {
    const auto is_sound = [](const services::Candidate& one) {
        return one.usable && !gossip::is_suspect(static_cast<std::uint16_t>(one.cost));
    };
    if (std::any_of(candidates.begin(), candidates.end(), is_sound)) {
        for (services::Candidate& one : candidates) {
            one.usable = is_sound(one);
        }
    }
}

// An instance that is stuck is the last resort. One that is behind leaves its turn only to an equal
// one, and never under `sticky`.
template <typename LagOf>
void narrow_by_lag_and_version(std::vector<services::Candidate>& among, const Destination& to,
                               std::string_view caller, const LagOf& lag_of, base::Instant now) {
    using enum services::Policy::Kind;
    const services::Policy& policy = *to.service->policy;
    const auto leave_out = [&](Lag lag, const auto& class_of) {
        std::set<std::uint64_t> better;
        for (std::size_t i = 0; i < among.size(); ++i) {
            if (among[i].usable && lag_of(i) < lag) {
                better.insert(class_of(among[i]));
            }
        }
        for (std::size_t i = 0; i < among.size(); ++i) {
            among[i].usable =
                among[i].usable && (lag_of(i) < lag || !better.contains(class_of(among[i])));
        }
    };
    if (to.service->lags.any(now)) {
        leave_out(Lag::stuck, [](const auto&) { return 0U; });
    }
    policy.split.narrow(among, caller, to.wanted.version);
    if (to.service->lags.any(now) && policy.kind != sticky) {
        leave_out(Lag::behind, [&policy](const services::Candidate& one) {
            return policy.kind == nearest ? one.cost : policy.kind == weighted ? one.weight : 0;
        });
    }
}

}  // namespace

Decision Decider::at_first(const Destination& to, std::string_view text) const {
    if (to.address.everywhere()) {
        if (to.service == nullptr || !envelope::valid_address(text)) {
            return unknown(text, not_listed);
        }
        if (to.service->reachable.empty()) {
            return refused(Refusal::no_instance, why_no_instance(to));
        }
        if (is_request(envelope_) &&
            std::ranges::none_of(to.service->offers, [this](const Offer& one) {
                return one.up() && !one.is_withdrawn && one.takes == Takes::envelopes &&
                       table_.machine_at(one.machine).reachable();
            })) {
            return refused(Refusal::no_instance, no_share);
        }
        return {.outcome = Outcome::copied};
    }
    if (to.address.machine.empty()) {
        if (to.address.service.size() != text.size()) {
            return refused(Refusal::bad_envelope, "`destination` names no machine after its @");
        }
        if (!envelope::reserved_name(to.address.service)) {
            return among_machines(to, text, false, 0);
        }
        Decision decision = here(to, text);
        decision.machine = &table_.self();
        return decision;
    }
    Decision decision =
        to.machine != nullptr && to.machine->self ? here(to, text) : on_the_way(to.machine, text);
    decision.machine = to.machine;
    return decision;
}

Decision Decider::among_machines(const Destination& to, std::string_view text, bool not_here,
                                 std::uint8_t turns) const {
    if (to.service == nullptr) {
        return unknown(text, not_listed);
    }
    const ServiceEntry& service = *to.service;
    const MachineEntry* chosen = nullptr;
    Pick pick;
    if (needs_candidates(to)) {
        chosen = by_policy(to, not_here, pick);
    } else if (!service.nearest.empty()) {
        const std::uint32_t turn = service.turn + turns++;
        chosen = &table_.machine_at(service.nearest[turn % service.nearest.size()]);
        if (!backpressure_.empty() && backpressure_.held_at(*chosen, service)) {
            // Prefer a machine that isn't held.
            const MachineEntry* open = open_machine(service, turn, not_here);
            chosen = open != nullptr ? open : chosen;
        }
        if (service.lags.any(now_)) {
            chosen = least_lagging(service, turn, *chosen, not_here);
        }
        if (is_left_out(*chosen, not_here)) {
            chosen = nullptr;
            for (const std::uint32_t other : service.reachable) {
                if (chosen == nullptr && !is_left_out(table_.machine_at(other), not_here)) {
                    chosen = &table_.machine_at(other);
                }
            }
        }
    }
    if (chosen == nullptr && !service.awaited.empty()) {
        chosen = &table_.machine_at(service.awaited.front());
    }
    if (chosen == nullptr) {
        Decision decision = without_instance(to);
        decision.turns = turns;
        return decision;
    }
    Decision decision = chosen->self ? here(to, text, !not_here, turns) : on_the_way(chosen, text);
    decision.turns = std::max(decision.turns, turns);
    if (decision.pick.chooser == nullptr) {
        decision.pick = pick;
    }
    if (!decision.bound) {
        decision.bound = true;
        decision.machine = chosen;
    }
    return decision;
}

std::string_view Decider::key_of(const services::Policy& policy) const {
    if (envelope_ == nullptr || policy.kind != services::Policy::Kind::sticky ||
        policy.key == services::Policy::Key::cookie) {
        return {};
    }
    return policy.key == services::Policy::Key::header
               ? envelope::find_header(envelope_->headers, policy.header)
               : envelope_->source;  // no envelope has a uname
}

// Whoever has the same name here gets the same version of a service.
std::string_view Decider::caller_of(const services::Policy& policy) const {
    const std::string_view key = key_of(policy);
    return !key.empty() || envelope_ == nullptr ? key : envelope_->source;
}

// Leaves out held instances if there are others. A sticky policy doesn't do that: its envelopes
// wait for the instance that their key belongs to.
const MachineEntry* Decider::by_policy(const Destination& to, bool not_here, Pick& pick) const {
    const ServiceEntry& service = *to.service;
    const services::Policy& policy = *service.policy;
    ServiceBalance& state = *service.balancing;
    std::vector<services::Candidate>& among = state.candidates = service.instances;
    for (std::size_t i = 0; i < among.size(); ++i) {
        const ServiceEntry::Place& place = service.places[i];
        const MachineEntry& machine = table_.machine_at(place.machine);
        among[i].usable = !is_left_out(machine, not_here) && fits(to, among[i], envelope_);
        if (policy.counts_requests()) {
            // Only that machine's router knows how its requests are spread over its instances.
            constexpr std::uint64_t scale = 1'024;
            const std::uint64_t load = state.loads.of(machine.name);
            among[i].load =
                policy.kind == services::Policy::Kind::fastest
                    ? state.speeds.expected(breaker_of(machine.name), load / place.beside, now_)
                    : load * scale / place.beside;
            among[i].usable =
                among[i].usable && !policy.breaker.is_full(load / place.beside) &&
                (state.breakers.empty() || !state.breakers.blocks(breaker_of(machine.name), now_));
        }
    }
    leave_out_suspect(among);
    bool any_open = false;
    for (std::size_t i = 0; !backpressure_.empty() && !any_open && i < among.size(); ++i) {
        any_open = among[i].usable &&
                   !backpressure_.held_at(table_.machine_at(service.places[i].machine), service);
    }
    if (any_open && policy.kind != services::Policy::Kind::sticky) {
        for (std::size_t i = 0; i < among.size(); ++i) {
            const MachineEntry& machine = table_.machine_at(service.places[i].machine);
            among[i].usable = among[i].usable && !backpressure_.held_at(machine, service);
        }
    }
    const auto lag_of = [&](std::size_t i) {
        return service.lags.of(table_.machine_at(service.places[i].machine).name, now_);
    };
    narrow_by_lag_and_version(among, to, caller_of(policy), lag_of, now_);
    const std::optional<std::size_t> chosen = state.among.peek(among, key_of(policy));
    if (!chosen) {
        return nullptr;
    }
    pick = {&state.among, among, *chosen};
    return &table_.machine_at(service.places[*chosen].machine);
}

TerminalId Decider::by_policy_here(const Destination& to, Pick& pick) const {
    const ServiceEntry& service = *to.service;
    const services::Policy& policy = *service.policy;
    ServiceBalance& state = *service.balancing;
    std::vector<services::Candidate>& among = state.candidates_here = service.instances_here;
    const auto taker = [&](std::size_t i) { return connections_.find(service.here[i]); };
    const auto is_up = [&](std::size_t i) {
        return taker(i) != nullptr && taker(i)->terminal.up();
    };
    const auto is_open = [&](std::size_t i) {
        return !taker(i)->unhealthy && (policy.kind == services::Policy::Kind::sticky ||
                                        !backpressure_.congested(service.here[i], service.name));
    };
    bool any_open = false;
    for (std::size_t i = 0; i < among.size(); ++i) {
        const std::uint64_t load = state.loads.of(service.here[i]);
        among[i].load = policy.kind == services::Policy::Kind::fastest
                            ? state.speeds.expected(service.here[i], load, now_)
                            : load;
        among[i].usable =
            is_up(i) && fits(to, among[i], envelope_) && !policy.breaker.is_full(load) &&
            (state.breakers_here.empty() || !state.breakers_here.blocks(service.here[i], now_));
        any_open = any_open || (among[i].usable && is_open(i));
    }
    for (std::size_t i = 0; any_open && i < among.size(); ++i) {
        among[i].usable = among[i].usable && is_open(i);
    }
    const auto lag_of = [&](std::size_t i) { return service.lags.of(service.here[i], now_); };
    narrow_by_lag_and_version(among, to, caller_of(policy), lag_of, now_);
    const std::optional<std::size_t> chosen = state.here.peek(among, key_of(policy));
    if (!chosen) {
        return 0;
    }
    pick = {&state.here, among, *chosen};
    return service.here[*chosen];
}

// The same rule as in narrow_by_lag_and_version(), for `nearest` without candidates.
const MachineEntry* Decider::least_lagging(const ServiceEntry& service, std::uint32_t turn,
                                           const MachineEntry& chosen, bool not_here) const {
    const MachineEntry* best = &chosen;
    Lag least = service.lags.of(chosen.name, now_);
    const auto consider = [&](std::uint32_t index, Lag below) {
        const MachineEntry& machine = table_.machine_at(index);
        if (const Lag lag = service.lags.of(machine.name, now_);
            lag < below && machine.is_sound() && !is_left_out(machine, not_here) &&
            !backpressure_.held_at(machine, service)) {
            best = &machine;
            least = lag;
        }
    };
    for (std::size_t i = 0; i < service.nearest.size() && least != Lag::none; ++i) {
        consider(service.nearest[(turn + i) % service.nearest.size()], least);
    }
    for (std::size_t i = 0; i < service.reachable.size() && least >= Lag::stuck; ++i) {
        consider(service.reachable[i], Lag::stuck);
    }
    return best;
}

const MachineEntry* Decider::open_machine(const ServiceEntry& service, std::uint32_t turn,
                                          bool not_here) const {
    const auto first_of = [&](const std::vector<std::uint32_t>& machines,
                              std::uint32_t from) -> const MachineEntry* {
        for (std::size_t i = 0; i < machines.size(); ++i) {
            const MachineEntry& machine = table_.machine_at(machines[(from + i) % machines.size()]);
            if (machine.is_sound() && !backpressure_.held_at(machine, service) &&
                !is_left_out(machine, not_here)) {
                return &machine;
            }
        }
        return nullptr;
    };
    const MachineEntry* near = first_of(service.nearest, turn);
    return near != nullptr ? near : first_of(service.reachable, 0);
}

Decision Decider::on_the_way(const MachineEntry* machine, std::string_view text) const {
    if (machine == nullptr || !machine->reachable()) {
        if (machine == nullptr || !machine->awaited) {
            return unknown(text, not_reached, base::cause::unreachable);
        }
        return {.outcome = Outcome::waits, .machine = machine};
    }
    return {.outcome = Outcome::forwarded, .link = machine->next, .machine = machine};
}

Decision Decider::here(const Destination& to, std::string_view text, bool may_rebind,
                       std::uint8_t turns) const {
    const std::string_view name = to.address.service;
    const ServiceEntry* service = to.service;
    if (service != nullptr && needs_candidates(to) && !service->here.empty()) {
        Pick pick;
        if (const TerminalId terminal = by_policy_here(to, pick)) {
            Decision decision = delivery_to(terminal, turns);
            decision.pick_here = pick;
            return decision;
        }
    } else if (service != nullptr && !service->here.empty()) {
        // The choices of the machine and of the instance share one turn, so that both alternate.
        const std::uint32_t turn = service->turn + turns;
        TerminalId second_best = 0;  // up, but it lags, or is congested or unhealthy
        Lag least = Lag::ending;
        for (std::size_t i = 0; i < service->here.size(); ++i) {
            const TerminalId terminal = service->here[(turn + i) % service->here.size()];
            const Connection* taker = connections_.find(terminal);
            if (taker != nullptr && taker->terminal.up()) {
                const Lag lag = backpressure_.congested(terminal, service->name) || taker->unhealthy
                                    ? Lag::stuck
                                    : service->lags.of(terminal, now_);
                if (lag == Lag::none) {
                    return delivery_to(terminal, std::max(turns, std::uint8_t{1}));
                }
                if (second_best == 0 || lag < least) {
                    second_best = terminal;
                    least = lag;
                }
            }
        }
        if (second_best != 0) {
            return delivery_to(second_best, std::max(turns, std::uint8_t{1}));
        }
        turns = std::max(turns, std::uint8_t{1});
    }
    if (name == "router" || name == "echo") {
        return {.outcome = name == "router" ? Outcome::router : Outcome::echo};
    }
    if (name.starts_with(envelope::client_prefix)) {
        const Connection* taker = connections_.find_client(name);
        return taker != nullptr ? delivery_to(taker->terminal.id(), 0)
                                : refused(Refusal::no_route, "that connection is gone",
                                          base::cause::caller_gone);
    }
    if (may_rebind) {
        return among_machines(to, text, true, turns);
    }
    Decision decision = service != nullptr && service->listed_here
                            ? without_instance(to)
                            : unknown(text, not_listed_there);
    decision.turns = turns;
    return decision;
}

// Machines without a route are chosen only if no other one has an instance: their routes may come
// back while the stream is being opened.
Decision Decider::for_stream(const Destination& to, std::string_view text, Takes what,
                             const std::vector<std::uint64_t>& tried) const {
    if (to.address.everywhere() || !envelope::valid_address(text)) {
        return refused(Refusal::bad_envelope,
                       "a connection goes to `service` or `service@machine`");
    }
    const bool named = !to.address.machine.empty();
    if (named && (to.machine == nullptr || !to.machine->takes_streams())) {
        return refused(Refusal::no_route, not_reached, base::cause::unreachable);
    }
    std::vector<services::Candidate> among;
    std::vector<std::uint32_t> offers;  // those of `among`
    bool listed = false;
    bool any_reachable = false;
    for (std::uint32_t i = 0; to.service != nullptr && i < to.service->offers.size(); ++i) {
        const Offer& offer = to.service->offers[i];
        const MachineEntry& at = table_.machine_at(offer.machine);
        if (named && &at != to.machine) {
            continue;
        }
        listed = true;
        if (offer.takes == what && offer.up() && at.takes_streams() &&
            to.wanted.can(offer.capabilities.get()) &&
            (to.wanted.instance == 0 ? !offer.is_withdrawn || offer.version == to.wanted.version
                                     : to.wanted.instance == offer.instance) &&
            std::find(tried.begin(), tried.end(), offer.reach->id) == tried.end()) {
            any_reachable = any_reachable || at.reachable();
            offers.push_back(i);
            among.push_back({.id = offer.reach->id,
                             .weight = offer.weight,
                             .cost = at.distance,
                             .load = to.service->connecting->streams(offer.reach->id),
                             .usable = at.reachable(),
                             .version = offer.version});
        }
    }
    if (!listed) {
        return refused(Refusal::no_route, named ? not_listed_there : not_listed);
    }
    if (offers.empty()) {
        return refused(Refusal::no_instance, why_no_stream(*to.service, what));
    }
    const services::Policy& policy = *to.service->policy;
    const services::Breakers& breakers = to.service->connecting->breakers;
    for (services::Candidate& candidate : among) {
        const std::uint64_t open = candidate.load;
        const bool is_full = policy.breaker.connections > 0 && open >= policy.breaker.connections;
        // Only HAProxy names an instance. It keeps idle connections, and applies both itself.
        candidate.usable =
            (candidate.usable || !any_reachable) &&
            (to.wanted.instance != 0 || (!is_full && !breakers.blocks(candidate.id, now_)));
        if (policy.kind == services::Policy::Kind::fastest) {
            candidate.load = to.service->connecting->speeds.expected(candidate.id, open, now_);
        }
    }
    leave_out_suspect(among);
    policy.split.narrow(among, caller_of(policy), to.wanted.version);
    ConnectBalance& state = *to.service->connecting;
    const std::optional<std::size_t> chosen = state.chooser.peek(among, key_of(policy));
    if (!chosen) {
        return refused(Refusal::no_instance, breakers_open);
    }
    state.candidates = std::move(among);
    Decision decision;
    decision.outcome = Outcome::connected;
    decision.offer = offers[*chosen];
    decision.machine = &table_.machine_at(to.service->offers[decision.offer].machine);
    decision.link = decision.machine->next;
    decision.pick = {&state.chooser, state.candidates, *chosen};
    return decision;
}

Decision Decider::for_stream(const Destinations& destinations, std::string_view destination,
                             Takes what, const std::vector<std::uint64_t>& tried,
                             services::Wanted wanted) const {
    const std::size_t end = std::min(destination.find('#'), destination.size());
    const std::string_view number = destination.substr(std::min(end + 1, destination.size()));
    destination = destination.substr(0, end);
    Destination to = destinations.look_up(destination, what);
    to.wanted.version = wanted.version;
    to.wanted.capability = wanted.capability != 0 ? wanted.capability : to.wanted.capability;
    std::from_chars(number.data(), number.data() + number.size(), to.wanted.instance);
    return for_stream(to, destination, what, tried);
}

Refused Decider::why_unsupported(const Destination& to, const Decision& decision) const {
    if (envelope_->stream.empty()) {
        return std::nullopt;
    }
    if (to.address.everywhere()) {
        return "a streamed call goes to one instance";
    }
    if (decision.outcome == Outcome::delivered &&
        !connections_.find(decision.terminal)->knows_calls) {
        return "the client of this service takes no streamed calls";
    }
    if (decision.outcome == Outcome::asked || decision.outcome == Outcome::echo ||
        decision.outcome == Outcome::router) {
        return "this service takes no streamed calls";
    }
    return std::nullopt;
}

}  // namespace jetway::router
