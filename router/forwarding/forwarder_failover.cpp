// The part of Forwarder that takes envelopes back from a suspect or dead link, or rescues them from
// a router that stops.
#include <algorithm>

#include "envelope/address.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

namespace {

// A neighbour sends an envelope back until it has heard our retraction, and each round costs hops.
constexpr base::Duration stranded_delay = std::chrono::milliseconds(200);

// Only a relay on the ring announces addresses. Any other machine gets only its own envelopes.
bool may_take_stranded(const MachineEntry& neighbour, const WaitingQueue::Entry& entry,
                       const gossip::Rules& rules) {
    const bool is_relay = !neighbour.catalog->addresses.empty() && !neighbour.catalog->ephemeral;
    return rules.may_announce(neighbour.name, entry.pin) &&
           (is_relay || envelope::split_address(entry.view().source).machine == neighbour.name);
}

// True if the envelope may have arrived, and nothing would keep a copy from a second handler.
bool must_not_repeat(Transit& transit) {
    if (!transit.is_possible_duplicate() || transit.dry() || envelope::has_flow_tag(transit.body) ||
        transit.parse() != nullptr) {
        return false;
    }
    const envelope::EnvelopeView& view = transit.view;
    const std::string_view service = envelope::split_address(view.destination).service;
    const bool is_for_client = service.starts_with(envelope::client_prefix);
    return !has_job_tag(transit.body, view) && !(is_for_client && view.is_answer()) &&
           (is_for_client || !envelope::reserved_name(service)) &&
           !(!view.error.empty() && view.in_reply_to.empty());
}

}  // namespace

void Forwarder::on_link_down(Neighbour& dead, const std::function<void()>& refresh_table,
                             base::Instant now) {
    flow_.forget({.service = 0, .link = dead.id});
    counters_.gone.received += dead.envelopes_in;
    counters_.gone.sent += dead.forwarded;
    take_back_all(dead, refresh_table, now);
}

void Forwarder::take_back_all(Neighbour& dead, const std::function<void()>& refresh_table,
                              base::Instant now) {
    if (dead.kind != LinkKind::ordinary) {  // its holds end, although no route changes
        flow_.on_table_changed(now);
    }
    if (dead.kept_bytes() > 0) {
        refresh_table();
        send_again(dead.take_back([](const envelope::Frame&) { return true; }), dead, now);
    }
}

void Forwarder::reroute(Neighbour& suspect, base::Instant now) {
    // An envelope stays if the other link would refuse it, because the suspect one may recover.
    std::map<LinkId, std::size_t> planned;  // bytes
    const auto fits = [&](const envelope::Frame& frame, LinkId link) {
        const Neighbour* next = neighbours_.find(link);
        planned[link] += envelope::header_size + frame.pin.size() + frame.body.size();
        return next == nullptr || frame.body.size() >= FairQueue::large ||
               transmitter_.has_room(*next, planned[link]);
    };
    const auto has_better_way = [&](const envelope::Frame& frame) {
        const MachineEntry* machine = table().machine(frame.pin);
        Transit transit = returned_transit(frame, now);
        if (machine == nullptr || !machine->is_sound()) {
            return goes_back(transit, machine, now);
        }
        return machine->next != suspect.id &&
               (suspect.kind == LinkKind::ordinary || frame.pin != suspect.machine) &&
               !must_not_repeat(transit) && fits(frame, machine->next);
    };
    send_again(suspect.take_back(has_better_way), suspect, now);
}

bool Forwarder::pass_on_stranded(base::Instant now) {
    const auto is_stranded = [this](const WaitingQueue::Entry& entry) {
        const MachineEntry* machine = table().machine(entry.pin);
        return entry.transit.trust == Trust::link && !entry.transit.is_protected &&
               !entry.pin.empty() && (machine == nullptr || !machine->reachable());
    };
    const gossip::Rules rules = gossip_rules_of(options_);
    bool may_get_back = false;
    neighbours_.for_each([&](const Neighbour& neighbour) {
        const MachineEntry* machine = table().machine(neighbour.machine);
        if (machine == nullptr || machine->catalog == nullptr || machine->stopping) {
            may_get_back = may_get_back || neighbour.kept_bytes() > 0;
            return;
        }
        const auto goes_there = [&](const WaitingQueue::Entry& entry) {
            return !neighbour.is_suspect && now - entry.transit.arrived >= stranded_delay &&
                   is_stranded(entry) && may_take_stranded(*machine, entry, rules);
        };
        for (WaitingQueue::Entry& entry : waiting_.take_if(goes_there)) {
            Transit& transit = entry.ready(now);
            end_wait(transit.arrived, now, [&] { forward(transit, neighbour.id, now); });
        }
    });
    flow_.on_route_wait_shorter(waiting_.bytes(), now);
    return !may_get_back && std::ranges::none_of(waiting_.entries(), is_stranded);
}

void Forwarder::refuse_unacknowledged(base::Instant now) {
    for (WaitingQueue::Entry& entry : outbox_.take_if([](const auto&) { return true; })) {
        refuse_job(entry.ready(now), Refusal::overloaded, "this router stops", now);
    }
    for (WaitingQueue::Entry& entry : flow_.held().take_if([](const auto&) { return true; })) {
        refuse_job(entry.ready(now), Refusal::overloaded,
                   "this router stopped while the destination was held", now);
    }
    std::vector<OwnedEnvelope> all;  // first all of them, since the errors take these links, too
    neighbours_.for_each([&all](Neighbour& neighbour) {
        for (OwnedEnvelope& envelope :
             neighbour.take_back([](const envelope::Frame&) { return true; })) {
            all.push_back(std::move(envelope));
        }
    });
    for (const OwnedEnvelope& envelope : all) {
        ++counters_.returned;
        Transit transit = returned_transit(envelope.frame(), now);
        if (parse(transit, now)) {
            refuser_.refuse(transit, Refusal::link_lost,
                            "this router stopped before the next one had it (shutdown_grace)", now);
        }
    }
    delivery_.write_reports(now);
}

// True if an envelope of a flow has got no further than here, and its first router has a better use
// for it: another instance has a sound route, or the router that knew the flow was killed meanwhile.
bool Forwarder::goes_back(Transit& transit, const MachineEntry* machine, base::Instant now) {
    const bool is_sound = machine != nullptr && machine->is_sound();
    if ((is_sound && !transit.has_left && transit.arrived == now) ||
        transit.is_possible_duplicate() || !envelope::has_flow_tag(transit.body) ||
        transit.parse() != nullptr || !envelope::probed_address(transit.view).empty()) {
        return false;
    }
    // Further on, the first router can't rule out that a relay has made a copy.
    const std::string_view first = envelope::split_address(transit.view.source).machine;
    if (first != options_.machine && neighbours_.to(first) == nullptr) {
        return false;
    }
    if (is_sound) {
        const auto opened_to =
            static_cast<std::uint16_t>(envelope::read_flow_tag(transit.body)->tag.flow);
        return machine->catalog != nullptr && machine->catalog->continues == 0 &&
               opened_to != static_cast<std::uint16_t>(machine->incarnation());
    }
    const Destination to = destinations_.look_up(transit.view.destination);
    return to.address.machine.empty() && to.service != nullptr && to.service->has_sound;
}

void Forwarder::send_again(const std::vector<OwnedEnvelope>& envelopes, const Neighbour& from,
                           base::Instant now) {
    // A router that stops retracts its routes before its links end, so later envelopes may wait already.
    const std::size_t later = waiting_.size();
    for (const OwnedEnvelope& envelope : envelopes) {
        ++counters_.returned;
        Transit transit = returned_transit(envelope.frame(), now);
        if (from.kind == LinkKind::direct) {
            transit.trust = from.has_had_routes ? transit.trust : Trust::local;
            transit.flow.was_held = true;  // it is older than the envelopes that are held
        } else if (from.kind == LinkKind::tunnel) {
            transit.trust = Trust::local;
            transit.is_protected = true;
            --transit.hops;  // so tunnels that keep breaking don't repeat it for ever
        }
        if (const auto tagged = transit.is_possible_duplicate()
                                    ? envelope::read_flow_tag(transit.body)
                                    : std::nullopt) {
            delivery_.outflows().on_copied(tagged->tag);
        }
        constexpr std::string_view why =
            "the link broke before the next router had acknowledged it";
        must_not_repeat(transit) ? refuser_.refuse(transit, Refusal::link_lost, why, now)
                                 : follow_pin(transit, Refusal::link_lost, why, now);
    }
    waiting_.move_to_front(later);
}

// An envelope that has to turn back at a failed link gets the hops for its new route, if that route
// is within the limit. It can't circle for ever: each refund needs a link that gives it back, or sets
// the flag that rules out the next one.
void Forwarder::refund_detour(Transit& transit, const MachineEntry& machine) const {
    const bool is_taken_back = transit.from == 0;
    const bool is_first = (transit.flags & envelope::flag::possible_duplicate) == 0;
    const Connection* from = connections_.find(transit.from);
    const bool turns_back = from != nullptr && from->neighbour == machine.next;
    if ((is_taken_back || (turns_back && is_first)) && !transit.is_protected &&
        machine.hops < options_.hop_limit && transit.hops + machine.hops >= options_.hop_limit) {
        transit.hops = options_.hop_limit;
        transit.flags |= envelope::flag::possible_duplicate;
    }
}

}  // namespace jetway::router
