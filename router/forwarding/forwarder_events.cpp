// The part of Forwarder that copies events: envelopes to `service@*` and `service@**`. Each copy is
// delivered or refused like any other envelope, so the sender hears of each one that is lost.
#include "router/calls/envelope_spans.h"
#include "router/forwarding/forwarder.h"
#include "router/forwarding/listeners.h"

namespace jetway::router {

namespace {

Decision delivery_to(TerminalId terminal) {
    Decision decision;
    decision.outcome = Decision::Outcome::delivered;
    decision.terminal = terminal;
    return decision;
}

}  // namespace

// `service@*`: every machine that has the service gets a copy.
void Forwarder::copy_to_all(Transit& transit, const Destination& to, base::Instant now) {
    const std::vector<std::string_view> machines =
        listening_machines(to, table(), availability_, now);
    counters_.originated += machines.size() - 1;
    if (!transit.span.empty()) {
        end_span(calls_.tracer(), transit, "broadcast", {}, now);
    }
    for (const std::string_view name : machines) {
        Transit copy = transit;
        copy.pin = name;
        copy.expires = base::never;
        send_copy(copy, to, now);
    }
}

void Forwarder::send_copy(Transit& copy, const Destination& to, base::Instant now) {
    const std::string_view text = copy.view.destination;
    const bool is_here = copy.pin == options_.machine;
    const Decision decision =
        is_here ? decider(copy.view, now).here(to, text, false, 0)
                : decider(copy.view, now).on_the_way(table().machine(copy.pin), text);
    if (to.address.every_instance() && is_here) {
        copy_to_instances(copy, to, decision, now);
    } else {
        carry_out(copy, to, decision, now);
    }
}

// `service@**` at this machine: every instance gets a copy, also one that is still reconnecting.
void Forwarder::copy_to_instances(Transit& transit, const Destination& to, const Decision& decision,
                                  base::Instant now) {
    const bool has_instance =
        decision.outcome == Decision::Outcome::delivered && to.service != nullptr;
    const auto absent = transit.dry()
                            ? decltype(availability_.returning().instances_of({}, now)){}
                            : availability_.returning().instances_of(to.address.service, now);
    if (!has_instance && absent.empty()) {
        return carry_out(transit, to, decision, now);
    }
    if (!transit.span.empty()) {
        end_span(calls_.tracer(), transit, "deliver", {}, now);
    }
    counters_.originated += absent.size() - (has_instance ? 0 : 1);
    for (const auto& [client, until] : absent) {
        Transit copy = transit;
        copy.listener = client;
        copy.expires = until;
        wait_for_route(copy, now);
    }
    if (!has_instance) {
        return;
    }
    for (const TerminalId terminal : to.service->here) {
        const Connection* instance = connections_.find(terminal);
        if (instance == nullptr || !instance->terminal.up()) {
            continue;
        }
        counters_.originated += terminal == decision.terminal ? 0 : 1;
        Transit copy = transit;
        carry_out(copy, to, delivery_to(terminal), now);
    }
}

void Forwarder::copy_to_returning(Transit& copy, base::Instant now) {
    const Destination to = find(copy);
    const Connection* client = connections_.find_client(copy.listener);
    if (client != nullptr && table().attached(to.address.service, client->terminal.id())) {
        carry_out(copy, to, delivery_to(client->terminal.id()), now);
    } else {
        wait_for_route(copy, now);
    }
}

// Returns true if the envelope is an event, and the listener loses it.
bool Forwarder::drop_for_stalled(const Transit& transit, Connection& to,
                                 const ServiceEntry& service, base::Instant now) {
    if (!transit.view.destination.ends_with('*') ||
        !flow_.is_stalled(to.terminal.id(), service.name)) {
        return false;
    }
    ++to.forwarding.missed_events;
    ++counters_.missed_events;
    refuser_.refuse(transit, Refusal::overloaded,
                    "the listener " + to.address + " makes no progress, so it has lost its copy",
                    now);
    return true;
}

bool Forwarder::drop_for_stalled(Transit& transit, const Neighbour& next, base::Instant now) {
    if (!flow_.is_stalled(next, transit)) {
        return false;
    }
    ++counters_.missed_events;
    refuser_.refuse(transit, Refusal::overloaded,
                    "nothing gets through to " + std::string(transit.pin) +
                        ", so its listeners have lost their copy",
                    now);
    return true;
}

}  // namespace jetway::router
