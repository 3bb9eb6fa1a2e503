// The part of Forwarder for envelopes that come out of tunnels and direct links, or go into them.
#include "router/forwarding/forwarder.h"
#include "router/links/tunnels.h"

namespace jetway::router {

namespace {

// The shortcut leaves one envelope in this time to the general path, which notes the demand.
constexpr base::Duration demand_note_interval = std::chrono::milliseconds(100);
constexpr std::size_t noted_body_min = 4'097;  // the shortcut takes none of these
constexpr std::size_t direct_notice_bytes_max = 4'096;
constexpr std::size_t heavy_senders_max = 4'096;  // then all senders count
constexpr std::size_t direct_news_max = 4'096;

}  // namespace

// The envelope ends here. If this router passed it on, the next one would take it for ours.
void Forwarder::from_tunnel(const Connection& from, Transit& transit, bool is_protected,
                            base::Instant now) {
    if (!parse(transit, now)) {
        return;
    }
    if (!is_protected && transit.pin == options_.machine) {
        return from_router(transit, now);
    }
    if (transit.pin != options_.machine ||
        envelope::split_address(transit.view.source).machine != from.terminal.peer_machine()) {
        refuse(
            transit, Refusal::forbidden_source,
            "an envelope in a tunnel must be from the machine at its other end, and for this one",
            now);
        return;
    }
    transit.trust = Trust::tunnel;
    transit.is_protected = true;
    transit.flags &= static_cast<std::uint8_t>(~envelope::flag::reroutable);
    from_router(transit, now);
}

// Returns nullptr if an envelope of this router takes the routed path. Routers' questions and answers
// make no demand, because `doctor` and the web page ask all machines.
Neighbour* Forwarder::direct_link_for(Transit& transit, base::Instant now) {
    const MachineEntry* machine = table().machine(transit.pin);
    if (machine == nullptr || (machine->direct == 0 && machine->note_at == base::never) ||
        transit.parse() != nullptr || envelope::is_direct_notice(transit.view)) {
        return nullptr;
    }
    if (machine->direct != 0) {
        Neighbour* link = neighbours_.find(machine->direct);
        if (link == nullptr || !link->is_draining ||
            link->heavy_senders.size() >= heavy_senders_max) {
            return link;
        }
        const std::size_t sender = std::hash<std::string_view>{}(transit.view.source);
        const std::string_view service = envelope::split_address(transit.view.destination).service;
        if (transit.body.size() >= noted_body_min || flow_.held(transit.pin, service) != nullptr) {
            link->heavy_senders.insert(sender);
        }
        return link->heavy_senders.contains(sender) ? link : nullptr;
    }
    const bool is_large = transit.body.size() >= noted_body_min;
    if ((is_large || now >= machine->note_at) && direct_news_.size() < direct_news_max &&
        !transit.view.source.starts_with("router@") &&
        !transit.view.destination.starts_with("router@")) {
        machine->note_at = now + demand_note_interval;
        direct_news_.push_back({.machine = machine->name, .bytes = transit.body.size()});
    }
    return nullptr;
}

// A marker shall arrive after all earlier envelopes of its machine. If some may still wait here, it
// gets the flag that a rerouted one has, too. The first router's held envelopes take the direct link.
void Forwarder::check_marker(Transit& transit, const Neighbour& next) {
    if (transit.body.size() > direct_notice_bytes_max || transit.parse() != nullptr ||
        !envelope::is_direct_notice(transit.view)) {
        return;
    }
    const std::string_view sender = envelope::split_address(transit.view.source).machine;
    const auto is_earlier = [&](const envelope::Frame& frame) {
        envelope::EnvelopeView view;
        return frame.pin == transit.pin && envelope::read_envelope(frame.body, view) == nullptr &&
               envelope::split_address(view.source).machine == sender;
    };
    if ((transit.trust != Trust::local && flow_.keeps_for(transit.pin)) ||
        next.fair_queue.has_flow(is_earlier)) {
        transit.flags |= envelope::flag::possible_duplicate;
    }
}

bool Forwarder::take_direct_notice(const Transit& transit) {
    if (!envelope::is_direct_notice(transit.view)) {
        return false;
    }
    std::optional<envelope::DirectNotice> notice = envelope::read_direct_notice(transit.view.data);
    if (notice && direct_news_.size() < direct_news_max) {
        notice->is_doubtful = (transit.flags & envelope::flag::possible_duplicate) != 0;
        direct_news_.push_back(
            {std::string(envelope::split_address(transit.view.source).machine), std::move(notice)});
    }
    return true;
}

bool Forwarder::pass_access(Transit& transit, const Destination& to, const Decision& decision,
                            base::Instant now) {
    const Refused why = access_.check(transit, to, decision);
    if (why) {
        transit.is_denied = true;
        refuse(transit, Refusal::forbidden, *why, now);
    }
    return !why;
}

// Refuses the envelope, and returns nullptr, if there is no tunnel. It never takes an open link instead.
Neighbour* Forwarder::tunnel_for(Transit& transit, base::Instant now) {
    const base::Result<Neighbour*> tunnel =
        tunnels_ != nullptr ? tunnels_->to(transit.pin, now)
                            : base::Error{"no-route", "this router has no tunnels"};
    if (tunnel) {
        return *tunnel;
    }
    if (parse(transit, now)) {
        transit.is_denied = tunnel.error().code == "forbidden";
        refuse(transit, transit.is_denied ? Refusal::forbidden : Refusal::no_route,
               tunnel.error().detail, now);
    }
    return nullptr;
}

}  // namespace jetway::router
