// The answer to `explain`: where an envelope would go now, and why it would not go to the other
// candidates. The Binder makes the decision, as for a real envelope. If the service takes no
// envelopes, the answer is about a connection to it.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/spelling.h"
#include "envelope/address.h"
#include "envelope/packer.h"
#include "router/control/answers.h"
#include "router/services/words.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

std::string_view outcome_name(Decision::Outcome outcome) {
    switch (outcome) {
        case Decision::Outcome::delivered:
            return "delivered";
        case Decision::Outcome::forwarded:
            return "forwarded";
        case Decision::Outcome::router:
            return "router";
        case Decision::Outcome::echo:
            return "echo";
        case Decision::Outcome::asked:
            return "asked";
        case Decision::Outcome::copied:
            return "copied";
        case Decision::Outcome::waits:
            return "waits";
        case Decision::Outcome::refused:
            return "refused";
        case Decision::Outcome::connected:
            return "connected";
    }
    return "refused";
}

// A service on one machine: its best health, and how many instances are up that take `what`.
struct Offered {
    bool listed = false;
    bool other = false;  // all instances take something else
    std::size_t up = 0;
    envelope::Health health = envelope::Health::detached;
};

Offered offered(const RouteTable& table, const ServiceEntry* service, std::string_view machine,
                Takes what) {
    Offered found;
    if (service == nullptr) {
        return found;
    }
    const auto name_of = [&table](const Offer& offer) -> std::string_view {
        return table.machine_at(offer.machine).name;
    };
    const std::vector<Offer>& all = service->offers;
    auto offer = std::lower_bound(
        all.begin(), all.end(), machine,
        [&](const Offer& one, std::string_view name) { return name_of(one) < name; });
    for (; offer != all.end() && name_of(*offer) == machine; ++offer) {
        const bool other = offer->takes != what && offer->health != envelope::Health::detached;
        found.health = !found.listed || offer->up() ? offer->health : found.health;
        found.other = other && (found.other || !found.listed);
        found.listed = true;
        found.up += offer->up() && !other ? 1U : 0U;
    }
    return found;
}

// An envelope with the source and header that a sticky policy looks at.
envelope::EnvelopeView envelope_of(const ControlRequest& request, base::Bytes& headers) {
    envelope::EnvelopeView view;
    if (const auto source = request.texts.find("source"); source != request.texts.end()) {
        view.source = source->second;
    }
    if (const auto header = request.texts.find("header"); header != request.texts.end()) {
        const std::string_view text = header->second;
        const std::size_t mark = std::min(text.find('='), text.size());
        envelope::Packer(headers)
            .map(1)
            .text(text.substr(0, mark))
            .text(text.substr(std::min(mark + 1, text.size())));
        view.headers = headers;
    }
    return view;
}

// The reason why a rule, the breaker or the split of the service leaves out a machine; empty if none
// does.
std::string left_out(const Destination& to, const Decision& decision, const RouteTable& table,
                     std::string_view machine, base::Instant now) {
    const ServiceEntry& service = *to.service;
    const services::Policy& policy = *service.policy;
    bool able = false;
    bool blocked = policy.breaker.on();
    bool same_version =
        (policy.split.empty() && to.wanted.version == 0) || decision.chosen() == nullptr;
    for (const Offer& offer : service.offers) {
        if (table.machine_at(offer.machine).name != machine || !offer.up() ||
            offer.takes == Takes::nothing) {
            continue;
        }
        able = able || to.wanted.can(offer.capabilities.get());
        blocked = blocked && (offer.reach != nullptr
                                  ? service.connecting->breakers.blocks(offer.reach->id, now)
                                  : service.balancing->breakers.blocks(breaker_of(machine), now));
        if (!same_version) {
            same_version = decision.chosen()->version == offer.version;
        }
    }
    return !able          ? "without the capability"
           : blocked      ? "its breaker is open"
           : same_version ? ""
                          : "another version";
}

// The reason why the policy chose another instance, although this one could take the envelope.
std::string not_chosen(const ServiceEntry& service, const Decision& decision,
                       std::string_view machine, std::uint16_t cost, std::uint16_t least) {
    switch (service.policy->kind) {
        case services::Policy::Kind::nearest:
            return cost > least ? "farther" : "not its turn";
        case services::Policy::Kind::least_conn:
            if (decision.chosen() != nullptr && decision.machine != nullptr &&
                service.balancing != nullptr) {
                const Loads& loads = service.balancing->loads;
                return loads.of(machine) > loads.of(std::string_view(decision.machine->name))
                           ? "busier"
                           : "not its turn";
            }
            return "not its turn";
        case services::Policy::Kind::random:
            return "not drawn";
        case services::Policy::Kind::sticky:
            return "the key is another's";
        default:
            return "not its turn";
    }
}

// The rule that HAProxy would apply to a request with that header, or with that `:path`.
const services::Rule* http_rule(const Destination& to, const ControlRequest& request) {
    const auto [name, value] = services::pair_of(request.text("header"), '=');
    const std::string path = std::string(value.substr(0, value.find('?'))) + "/";
    for (const services::Rule& rule : to.service->policy->rules.all()) {
        if (rule.is_for_path()
                ? name == ":path" &&
                      path.starts_with(rule.value + (rule.value.ends_with('/') ? "" : "/"))
                : base::lower_case(name) == base::lower_case(rule.header) && value == rule.value) {
            return &rule;
        }
    }
    return nullptr;
}

Json open_breakers(const RouteTable& table, const ServiceEntry* service, base::Instant now) {
    Json open = Json::array();
    for (std::size_t i = 0; service != nullptr && i < service->offers.size(); ++i) {
        const Offer& offer = service->offers[i];
        if (offer.reach != nullptr && service->connecting->breakers.blocks(offer.reach->id, now)) {
            open.push_back(offer.reach->address.text() + " at " +
                           table.machine_at(offer.machine).name);
        }
    }
    return open;
}

// A pool takes jobs that the route table would refuse, as in Calls::take_for_pool().
void decide_without_worker(const RouterState& router, const Destination& to,
                           std::string_view source, Decision& decision) {
    if ((decision.outcome != Decision::Outcome::refused && to.service != nullptr) ||
        decision.refusal == Refusal::bad_envelope || to.address.everywhere()) {
        return;
    }
    if (router.farm.pools().can_serve(PoolKey::of(to, source), router.now)) {
        decision = {};
        decision.outcome = Decision::Outcome::waits;
    } else if (to.service == nullptr && to.address.machine.empty()) {
        decision.refusal = Refusal::no_instance;
        decision.message = "the pool has no worker";
    }
}

// Bytes that wait to be written to that terminal.
std::size_t queued_at(const ConnectionTable& connections, TerminalId id) {
    const Connection* connection = connections.find(id);
    return connection != nullptr ? connection->terminal.output().size() : 0;
}

}  // namespace

Answer answer_explain(const RouterState& router, const ControlRequest& request) {
    const auto asked = request.texts.find("destination");
    if (asked == request.texts.end() || !envelope::valid_address(asked->second)) {
        return base::Error{"bad-envelope",
                           "explain needs `destination`: service, service@machine, service@* or "
                           "?capability"};
    }
    const std::string& destination = asked->second;
    const envelope::Address address = envelope::split_address(destination);
    base::Bytes headers;
    const envelope::EnvelopeView asked_for = envelope_of(request, headers);
    const RouteTable& table = router.forwarding.table();
    Destination to = router.forwarding.destinations.resolve(destination, nullptr);
    const Takes what = to.service != nullptr ? to.service->takes() : Takes::envelopes;
    if (what == Takes::envelopes) {
        to = router.forwarding.destinations.resolve(destination, &asked_for);
    }
    const bool has_http_rules = what == Takes::streams && to.service->http &&
                                address.machine.empty() && to.service->policy->has_http_rules();
    std::string target = destination;
    if (const services::Rule* rule = has_http_rules ? http_rule(to, request) : nullptr) {
        target = rule->chooses == services::Rule::Chooses::service ? rule->what : target;
        Destinations(table).apply_rule(to, *rule);
    }
    const ServiceEntry* service = to.service;
    Decision decision =
        what == Takes::envelopes
            ? router.forwarding.binder.decide(destination, router.now, &asked_for)
            : router.forwarding.decider(asked_for, router.now)
                  .for_stream(router.forwarding.destinations, target, what, {}, to.wanted);
    const services::Policy* pool =
        router.farm.pools().policy_of(service != nullptr ? service->name : address.service);
    if (pool != nullptr && what == Takes::envelopes) {
        decide_without_worker(router, to, asked_for.source, decision);
    }
    const Refused denial = why_not_reach(
        router.options, to, decision.machine != nullptr ? decision.machine->name : std::string());
    if (denial) {
        decision = {};
        decision.refusal = Refusal::forbidden;
        decision.message = denial->text;
    }
    const bool connected = decision.outcome == Decision::Outcome::connected;
    Json answer = router.begin("jetway.explain/1");
    answer["destination"] = destination;
    answer["service"] = service != nullptr ? service->name : std::string(address.service);
    answer["outcome"] = outcome_name(decision.outcome);
    const Availability& heard = router.forwarding.availability;
    answer["knowsService"] = heard.has_heard_of(address.service);
    answer["knowsMachine"] = heard.has_heard_of(envelope::make_address("router", address.machine));
    const Neighbour* next_router =
        router.neighbours.find(decision.link != 0 && decision.machine != nullptr
                                   ? Paths::own_link(*decision.machine, decision.link)
                                   : decision.link);
    answer["terminal"] =
        next_router != nullptr ? next_router->name : router.terminal_name(decision.terminal);
    answer["boundTo"] = decision.machine != nullptr ? decision.machine->name : std::string();
    answer["path"] = path_json(router, decision.machine);
    answer["address"] =
        connected ? service->offers[decision.offer].reach->address.text() : std::string();
    answer["code"] = decision.outcome == Decision::Outcome::refused ? refusal_code(decision.refusal)
                                                                    : std::string_view();
    answer["message"] = decision.message;
    const bool by_name = address.machine.empty() && !envelope::reserved_name(address.service);
    const bool by_policy =
        service != nullptr && service->policy->kind != services::Policy::Kind::nearest;
    const std::string policy = pool != nullptr      ? pool->text()
                               : service != nullptr ? service->policy->text()
                                                    : std::string();
    answer["policy"] = policy;
    answer["byHaproxy"] = has_http_rules;
    answer["openBreakers"] = open_breakers(table, service, router.now);
    const envelope::AccessRules& access = router.options.access;
    const envelope::AccessRule* rule = access.find(service != nullptr ? service->name : "");
    rule = rule != nullptr ? rule : access.find(address.service);
    answer["access"] = rule != nullptr ? rule->text() : std::string();
    answer["endToEnd"] = rule != nullptr || access.protects_all;
    const std::uint16_t least = connected ? decision.machine->distance
                                : service != nullptr && !service->nearest.empty()
                                    ? table.machine_at(service->nearest.front()).distance
                                    : envelope::infinity;
    Json candidates = Json::array();
    for (const auto& view : router.gossip.machines()) {
        const bool ours = view.machine == router.options.machine;
        const bool named =
            address.machine == view.machine || (address.machine.empty() && ours && !by_name);
        const Offered has = offered(table, service, view.machine, what);
        const bool any_service = envelope::reserved_name(address.service);
        if (by_name || address.everywhere() ? !has.listed : !named) {
            continue;
        }
        // The reason why the envelope would not go to this machine; empty if it would.
        const bool bound =
            (decision.machine != nullptr && decision.machine->name == view.machine) ||
            (decision.outcome == Decision::Outcome::copied && has.up > 0);
        const auto reason_of_machine = [&]() -> std::string {
            if (bound) {
                return {};
            }
            if (denial) {
                return "forbidden";
            }
            if (has.other) {
                return what == Takes::envelopes ? "takes no envelopes" : "a 9P server";
            }
            if (!any_service && has.up == 0) {
                return has.listed ? std::string(envelope::health_name(has.health))
                                  : "not listed there";
            }
            if (!ours && view.selected == nullptr) {
                return view.awaited ? "unfeasible" : "unreachable";
            }
            if (service != nullptr && service->avoids(*table.machine(view.machine))) {
                return "farther";
            }
            if (service != nullptr && (service->policy->needs_state() || service->mixed)) {
                std::string why = left_out(to, decision, table, view.machine, router.now);
                if (!why.empty()) {
                    return why;
                }
            }
            const std::uint16_t cost =
                ours ? std::uint16_t{0} : table.machine(view.machine)->distance;
            return service == nullptr ? "not its turn"
                                      : not_chosen(*service, decision, view.machine, cost, least);
        };
        const std::string why_not = reason_of_machine();
        const auto add = [&](std::string_view terminal, std::string_view neighbour,
                             std::uint16_t cost, std::uint16_t hops, bool chosen,
                             const std::string& reason, base::Duration age, TerminalId by) {
            const Backpressure& holds = router.forwarding.backpressure;
            candidates.push_back(
                {{"machineId", view.machine},
                 {"terminal", terminal},
                 {"neighbour", neighbour},
                 {"cost", cost},
                 {"hops", hops},
                 {"instances", has.up},
                 {"health",
                  any_service ? std::string_view("up") : envelope::health_name(has.health)},
                 {"chosen", chosen},
                 {"reason", reason},
                 {"queuedBytes", queued_at(router.connections, by)},
                 {"held", ours ? holds.congested(by, std::string(address.service))
                               : holds.held().find(view.machine, address.service) != nullptr},
                 {"ageMs", std::max<std::int64_t>(0, base::to_microseconds(age)) / 1'000}});
        };
        if (ours) {
            const bool delivered = decision.outcome == Decision::Outcome::delivered;
            if (service == nullptr || service->here.empty()) {
                const bool itself = any_service && bound;
                const bool own = itself && !address.service.starts_with(envelope::client_prefix);
                const bool chosen = itself || (connected && bound);
                add(itself ? address.service : std::string_view(), {}, 0, 0, chosen,
                    own                    ? "it is this router's own"
                    : chosen && !by_policy ? "here"
                    : chosen               ? policy
                    : why_not.empty()      ? "detached"
                                           : why_not,
                    {}, 0);
                continue;
            }
            for (const TerminalId terminal : service->here) {
                const bool chosen = bound && ((delivered && terminal == decision.terminal) ||
                                              decision.outcome == Decision::Outcome::copied);
                add(router.terminal_name(terminal), {}, 0, 0, chosen,
                    chosen            ? (by_policy ? policy : std::string("here"))
                    : why_not.empty() ? "not its turn"
                                      : why_not,
                    {}, terminal);
            }
            continue;
        }
        for (const gossip::LearnedRoute& route : view.routes) {
            const Neighbour* next = router.neighbours.find(route.link);
            if (next != nullptr && !next->shows(route)) {
                continue;
            }
            const bool selected = route.state == gossip::RouteState::selected;
            std::string reason = why_not;
            if (reason.empty()) {
                reason = selected ? (by_policy ? policy : "nearest")
                         : route.state == gossip::RouteState::unfeasible ? "unfeasible"
                         : view.selected != nullptr && route.cost == view.selected->cost
                             ? "as far as the one in use"
                             : "farther";
            }
            add(next != nullptr ? std::string_view(next->name) : std::string_view(),
                next != nullptr ? std::string_view(next->machine) : std::string_view(), route.cost,
                route.hops, bound && selected, reason, router.now - route.learned,
                next != nullptr ? next->terminal : TerminalId{0});
            Json& row = candidates.back();
            row["suspect"] = gossip::is_suspect(route.cost);
            if (next != nullptr) {
                row["penalty"] = next->penalty;
                row["queuedBytes"] =
                    queued_at(router.connections, next->terminal) + next->fair_queue.unsent_bytes();
            }
        }
    }
    answer["candidates"] = std::move(candidates);
    answer["cutOff"] = cut_off_json(router, destination);
    return packed(answer);
}

}  // namespace jetway::router
