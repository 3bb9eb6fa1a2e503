#include "router/transit/transmitter.h"

#include "envelope/address.h"

namespace jetway::router {

namespace {

// A capability counts as its service. So does that of a probe, which stays behind its flow's messages.
ShareKey share_of(Transit& transit, const Destinations& destinations) {
    if (transit.parse() != nullptr) {
        return {};
    }
    const std::hash<std::string_view> hash;
    const std::string probed =
        transit.view.destination.starts_with('?') ? envelope::probed_address(transit.view) : "";
    const Destination to = destinations.look_up(probed.empty() ? transit.view.destination : probed);
    return {.sender = hash(transit.view.source) * 31 + hash(transit.pin),
            .service = hash(to.service != nullptr ? to.service->name : to.address.service)};
}

}  // namespace

// Inlined, because it runs for every envelope.
[[gnu::always_inline]] inline bool Transmitter::send_whole(Neighbour& to,
                                                           const envelope::Header& header,
                                                           const Transit& transit, std::size_t size,
                                                           base::Instant now) {
    terminal::LinkSession& session = to.session;
    if (kept(to) + size > options_.unacknowledged + reserve_for(to, size) && kept(to) != 0) {
        return false;
    }
    Connection* carrier = carrier_of(to);
    if (carrier == nullptr || carrier->terminal.state() == terminal::State::closing) {
        if (!session.numbered()) {
            return false;
        }
        session.keep_apart(header, transit.body, transit.owner);
        return true;
    }
    if (!carrier->terminal.send(header, transit.body, transit.owner, now, &session)) {
        return false;
    }
    connections_.list_for_write(*carrier);
    return true;
}

bool Transmitter::send(Neighbour& to, const envelope::Header& header, Transit& transit,
                       base::Instant now) {
    const std::size_t size = envelope::header_size + header.pin.size() + transit.body.size();
    if ((size >= FairQueue::large || to.fair_queue.has_shares() ||
         !to.fair_queue.may_bypass(to.session)) &&
        to.session.has_pieces()) {
        return send_in_turn(to, header, transit, size, now);
    }
    return send_whole(to, header, transit, size, now);
}

bool Transmitter::send_in_turn(Neighbour& to, const envelope::Header& header, Transit& transit,
                               std::size_t size, base::Instant now) {
    FairQueue& queue = to.fair_queue;
    queue.bypass().begin_sample(to.session, now);
    if (queue.has_window_for(size) && send_whole(to, header, transit, size, now)) {
        queue.on_sent_whole(size, to.session);
        return true;
    }
    const ShareKey key = share_of(transit, destinations_);
    if (size < FairQueue::large && queue.may_bypass(to.session) && !queue.has_earlier(key)) {
        return send_whole(to, header, transit, size, now);
    }
    const std::size_t extra = std::max(queue.largest(), size) + reserve_for(to, size);
    // A hold ends when the link isn't congested, so it must then take a frame of any length.
    if (congested(to) && (to.kept_bytes() + size > options_.unacknowledged + extra ||
                          queue.unsent_bytes() + size > 2 * options_.queue + extra)) {
        return false;
    }
    const envelope::Frame frame{.flags = header.flags,
                                .hops = header.hops,
                                .pin = header.pin,
                                .body = transit.body,
                                .owner = transit.owner};
    transit.hold.floods_link = queue.push(key, frame, options_.high_mark());
    backlogged_.insert(to.id);
    return true;
}

void Transmitter::send_pieces(NeighbourTable& neighbours, base::Instant now) {
    std::erase_if(backlogged_, [&](LinkId link) {
        Neighbour* to = neighbours.find(link);
        Connection* carrier = to != nullptr ? carrier_of(*to) : nullptr;
        if (carrier != nullptr && to->fair_queue.can_send(carrier->terminal)) {
            to->fair_queue.send(carrier->terminal, to->session,
                                to->max_frame != 0 ? to->max_frame : UINT32_MAX,
                                options_.low_mark() / 2, now);
            connections_.list_for_write(*carrier);
        }
        return to == nullptr || !to->fair_queue.has_unsent();
    });
}

bool Transmitter::has_pieces_due(const NeighbourTable& neighbours) const {
    return std::any_of(backlogged_.begin(), backlogged_.end(), [&](LinkId link) {
        const Neighbour* to = neighbours.find(link);
        const Connection* carrier = to != nullptr ? carrier_of(*to) : nullptr;
        return carrier != nullptr && to->fair_queue.can_send(carrier->terminal);
    });
}

}  // namespace jetway::router
