// Decision: where an envelope or a byte stream goes from here, or why it is refused. Decider makes
// the decision and changes nothing. Binder carries it out, and the request `explain` shows it. So
// `explain` says what really happens.
#pragma once

#include <string_view>

#include "router/backpressure/backpressure.h"
#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/table/route_table.h"

namespace jetway::router {

// Of the calls to many, only a request is bound to the split. An event is for every listener.
inline bool is_request(const envelope::EnvelopeView* call) {
    return call != nullptr && call->timeout_at != 0;
}

struct Decision {
    enum class Outcome : std::uint8_t {
        delivered,  // to a service on this machine, by `terminal`
        forwarded,  // to the next router, by `link`
        router,     // to this router itself
        echo,       // to the loopback service, which sends it back
        copied,     // to every machine that has the service
        waits,      // for a feasible route to `machine`
        refused,    // with `refusal` and `message`
        asked,      // becomes an HTTP request to the service, which this router makes
        connected,  // a byte stream: to the address of `offer`, by the router of `machine`
    };
    Outcome outcome = Outcome::refused;
    TerminalId terminal = 0;
    LinkId link = 0;
    const MachineEntry* machine = nullptr;  // the new pin; nullptr: the envelope keeps its pin
    bool bound = false;                     // `machine` was chosen here, and may change later
    std::uint8_t turns = 0;                 // how much to add to the service's `turn`
    Refusal refusal = Refusal::no_route;
    std::uint32_t offer = 0;  // for `connected`: its index in the service's offers
    std::string_view message{};
    const char* cause = "";  // see base/cause.h
    // The instance among those of the mesh, and among those here. The policy `nearest` has neither.
    Pick pick{};
    Pick pick_here{};

    bool leads_on() const { return outcome == Outcome::delivered || outcome == Outcome::forwarded; }
    // The first of these two; nullptr if there is none.
    const services::Candidate* chosen() const {
        const Pick& first = pick.chooser != nullptr ? pick : pick_here;
        return first.chooser != nullptr ? &first.among[first.chosen] : nullptr;
    }
};

inline Decision delivery_to(TerminalId terminal, std::uint8_t turns = 0) {
    return {.outcome = Decision::Outcome::delivered, .terminal = terminal, .turns = turns};
}

class Decider {
public:
    // All of these must outlive this object. Policies read `envelope`, which may be nullptr.
    Decider(const RouteTable& table, const ConnectionTable& connections,
            const Backpressure& backpressure, const envelope::EnvelopeView* envelope,
            base::Instant now)
        : table_(table),
          connections_(connections),
          backpressure_(backpressure),
          envelope_(envelope),
          now_(now) {}

    // A decider whose among_machines() doesn't choose that machine.
    Decider without(const MachineEntry* machine) const {
        Decider other = *this;
        other.left_out_ = machine;
        return other;
    }

    // Decides at the envelope's first router, which binds it to a machine. `text` is the
    // destination as it was written.
    Decision at_first(const Destination& to, std::string_view text) const;

    // Chooses one of the machines that have the service. With `not_here`, it doesn't choose this
    // machine. `turns` says how many turns the decision has used so far.
    Decision among_machines(const Destination& to, std::string_view text, bool not_here,
                            std::uint8_t turns) const;

    // Decides on the way to another machine. `machine` is nullptr if no neighbour announces it.
    Decision on_the_way(const MachineEntry* machine, std::string_view text) const;

    // Decides at the machine that the envelope is bound to. With `may_rebind`, the envelope may go
    // to another machine if no instance is up here.
    Decision here(const Destination& to, std::string_view text, bool may_rebind = false,
                  std::uint8_t turns = 0) const;

    // Chooses the instance for a byte stream, among those with an address that take `what`. Those
    // that were `tried` are left out: their numbers are Offer::Reach::id.
    Decision for_stream(const Destination& to, std::string_view text, Takes what,
                        const std::vector<std::uint64_t>& tried = {}) const;
    // The same, but it looks the destination up. `web@machine-b#2` is the second instance there.
    Decision for_stream(const Destinations& destinations, std::string_view destination, Takes what,
                        const std::vector<std::uint64_t>& tried = {},
                        services::Wanted wanted = {}) const;

    // Why the chosen instance would misunderstand a streamed call or an envelope to `service@**`.
    Refused why_unsupported(const Destination& to, const Decision& decision) const;

private:
    const RouteTable& table_;
    const ConnectionTable& connections_;
    const Backpressure& backpressure_;
    const envelope::EnvelopeView* envelope_;
    base::Instant now_;
    const MachineEntry* left_out_ = nullptr;

    bool is_left_out(const MachineEntry& machine, bool not_here) const {
        return (not_here && machine.self) || &machine == left_out_;
    }
    // For services that have `balancing`. They return nullptr or 0 if no instance can be chosen.
    const MachineEntry* by_policy(const Destination& to, bool not_here, Pick& pick) const;
    TerminalId by_policy_here(const Destination& to, Pick& pick) const;
    std::string_view key_of(const services::Policy& policy) const;
    std::string_view caller_of(const services::Policy& policy) const;
    const MachineEntry* least_lagging(const ServiceEntry& service, std::uint32_t turn,
                                      const MachineEntry& chosen, bool not_here) const;
    const MachineEntry* open_machine(const ServiceEntry& service, std::uint32_t turn,
                                     bool not_here) const;
};

}  // namespace jetway::router
