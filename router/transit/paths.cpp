#include "router/transit/paths.h"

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

// Returns nullptr if an envelope of this router takes the routed path. Routers' questions and answers
// make no demand, because `doctor` and the web page ask all machines.
Neighbour* Paths::direct_link_for(Transit& transit, bool is_held, base::Instant now) {
    const MachineEntry* machine = table_.machine(transit.pin);
    if (machine == nullptr || (machine->direct == 0 && machine->note_at == base::never) ||
        transit.parse() != nullptr || envelope::is_direct_notice(transit.view)) {
        return nullptr;
    }
    if (machine->direct != 0) {
        Neighbour* link = neighbours_.find(machine->direct);
        // A switch can wait for the backlog of a thin line. A grant needs no order, and its slot would be idle.
        if (link != nullptr && link->is_opening && !transit.view.error.empty() &&
            envelope::read_error(transit.view.error).code == envelope::notice::pool_grant) {
            return nullptr;
        }
        if (link == nullptr || !link->is_draining ||
            link->heavy_senders.size() >= heavy_senders_max) {
            return link;
        }
        const std::size_t sender = std::hash<std::string_view>{}(transit.view.source);
        if (transit.body.size() >= noted_body_min || is_held) {
            link->heavy_senders.insert(sender);
        }
        return link->heavy_senders.contains(sender) ? link : nullptr;
    }
    const bool is_large = transit.body.size() >= noted_body_min;
    if ((is_large || now >= machine->note_at) && news_.size() < direct_news_max &&
        !transit.view.source.starts_with("router@") &&
        !transit.view.destination.starts_with("router@")) {
        machine->note_at = now + demand_note_interval;
        news_.push_back({.machine = machine->name, .bytes = transit.body.size()});
    }
    return nullptr;
}

base::Result<Neighbour*> Paths::open_tunnel(std::string_view machine, base::Instant now) {
    return tunnels_ != nullptr ? tunnels_->to(machine, now)
                               : base::Error{"no-route", "this router has no tunnels"};
}

bool Paths::leads_to(LinkId link, const MachineEntry& machine) const {
    const Neighbour* tunnel = neighbours_.tunnel_to(machine.name);
    const Neighbour* direct = neighbours_.direct_to(machine.name);
    return machine.next == link || (tunnel != nullptr && tunnel->id == link) ||
           (direct != nullptr && direct->id == link);
}

// A marker shall arrive after all earlier envelopes of its machine. If some may still wait here, it
// gets the flag that a rerouted one has, too. The first router's held envelopes take the direct link.
void Paths::check_marker(Transit& transit, const Neighbour& next, bool are_some_held) {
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
    if ((transit.trust != Trust::local && are_some_held) || next.fair_queue.has_share(is_earlier)) {
        transit.flags |= envelope::flag::possible_duplicate;
    }
}

void Paths::take_notice(const Transit& transit) {
    if (!envelope::is_direct_notice(transit.view)) {
        return;
    }
    std::optional<envelope::DirectNotice> notice = envelope::read_direct_notice(transit.view.data);
    if (notice && news_.size() < direct_news_max) {
        notice->is_doubtful = transit.is_possible_duplicate();
        news_.push_back(
            {std::string(envelope::split_address(transit.view.source).machine), std::move(notice)});
    }
}

}  // namespace jetway::router
