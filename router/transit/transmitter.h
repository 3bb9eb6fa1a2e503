// Transmitter: queues frames for neighbours, and judges the queues of links and programs.
//
//   to a neighbour ──► the output queue of the connection that carries the link, and the link's
//                      session, which keeps the frame until the neighbour has acknowledged it;
//                      only the session while the link is suspended;
//                      first the link's FairQueue, if the frame is large or the link is busy
//
// A queue is congested above its high mark, and short below its low mark (terminal/options.h).
// Backpressure decides what to do about it.
#pragma once

#include "router/connections/connection.h"
#include "router/links/neighbour.h"
#include "router/table/route_table.h"
#include "router/transit/transit.h"

namespace jetway::router {

class Transmitter {
public:
    // All of these must outlive this object.
    Transmitter(const terminal::Options& options, ConnectionTable& connections,
                const Destinations& destinations)
        : options_(options), connections_(connections), destinations_(destinations) {}

    // Queues an envelope. Returns false if the queue is full, or if the other end is gone.
    bool send(Neighbour& to, const envelope::Header& header, Transit& transit, base::Instant now);

    // The connection that takes a small frame for a link at once, without becoming congested. Or
    // nullptr.
    Connection* carrier_with_room(const Neighbour& to, std::size_t size) {
        Connection* carrier = carrier_of(to);
        return carrier != nullptr && has_room(*carrier, size) && !to.fair_queue.has_shares() &&
                       to.fair_queue.may_bypass(to.session) &&
                       kept(to) + size <= options_.unacknowledged / 2
                   ? carrier
                   : nullptr;
    }
    bool has_room(const Connection& to, std::size_t size) const {
        return to.terminal.up() && to.terminal.output().size() + size <= options_.high_mark();
    }

    // True if a link's queue takes so many more bytes.
    bool has_room(const Neighbour& to, std::size_t size) const {
        return kept(to) + size <= options_.unacknowledged && queued(to) + size <= options_.queue;
    }

    bool has_backlog() const { return !backlogged_.empty(); }
    // Call it at the end of every turn. It moves pieces from the fair queues to the connections.
    void send_pieces(NeighbourTable& neighbours, base::Instant now);
    // True if send_pieces() would send more.
    bool has_pieces_due(const NeighbourTable& neighbours) const;

    bool congested(const Connection& to) const {
        return to.terminal.output().size() > options_.high_mark();
    }
    bool congested(const Neighbour& to) const {
        return is_backed_up(to) || unsent(to) > options_.high_mark();
    }
    // True if the sender of the envelope that was just queued has to hold. The large envelopes of
    // others don't hold a sender that stays within its share.
    bool must_hold(const Neighbour& to, const Transit& transit) const {
        const std::size_t backlog = has_large(to) ? to.session.kept_bytes() : kept(to);
        return transit.hold.floods_link
                   ? congested(to)
                   : backlog > options_.unacknowledged / 2 || queued(to) > options_.high_mark();
    }
    bool is_short(const Connection& to) const {
        return to.terminal.output().size() <= options_.low_mark();
    }
    bool is_short(const Neighbour& to) const {
        return kept(to) <= options_.unacknowledged / 4 && queued(to) <= options_.low_mark() &&
               unsent(to) <= options_.low_mark();
    }

private:
    // The largest envelope of a fair queue doesn't count, so that it alone holds up no other.
    static std::size_t kept(const Neighbour& to) {
        return to.kept_bytes() - to.fair_queue.largest();
    }
    static std::size_t unsent(const Neighbour& to) {
        return to.fair_queue.unsent_bytes() -
               std::min(to.fair_queue.unsent_bytes(), to.fair_queue.largest());
    }
    bool has_large(const Neighbour& to) const {
        return options_.large_frame_room(to.fair_queue.largest()) > 0;
    }
    // Only a large envelope can wait for room. So small ones keep some when large ones fill the link.
    std::size_t reserve_for(const Neighbour& to, std::size_t size) const {
        return has_large(to) && options_.large_frame_room(size) == 0 ? options_.queue : 0;
    }
    // A direct link has its connection before it may send envelopes.
    Connection* carrier_of(const Neighbour& to) const {
        return to.is_opening ? nullptr : connections_.find(to.terminal);
    }
    std::size_t queued(const Neighbour& to) const {
        const Connection* carrier = carrier_of(to);
        return carrier != nullptr ? carrier->terminal.output().size()
                                  : to.session.kept_bytes() - to.fair_queue.piece_bytes();
    }
    bool is_backed_up(const Neighbour& to) const {
        return kept(to) > options_.unacknowledged / 2 || queued(to) > options_.high_mark();
    }
    bool send_whole(Neighbour& to, const envelope::Header& header, const Transit& transit,
                    std::size_t size, base::Instant now);
    bool send_in_turn(Neighbour& to, const envelope::Header& header, Transit& transit,
                      std::size_t size, base::Instant now);

    const terminal::Options& options_;
    ConnectionTable& connections_;
    const Destinations& destinations_;
    std::set<LinkId> backlogged_;  // links whose fair queue may have something to send
};

}  // namespace jetway::router
