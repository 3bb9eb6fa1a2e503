// Machine: the smallest router that can be made of the core alone. It has no pools, topics, streams,
// direct links or control requests. Router in router/router.h wires the same parts, and adds those.
#pragma once

#include "envelope/hello.h"
#include "gossip/gossip.h"
#include "router/forwarding/forwarding.h"
#include "router/links/peering.h"
#include "router/services/local_services.h"

namespace jetway::router {

class Machine final : private terminal::Receiver, private Peering::Listener {
public:
    Machine(Options options, const base::Instant& now) : options_(std::move(options)), now_(now) {}

    TerminalId accept(Entry by) {
        const terminal::Type type =
            by == Entry::local_listener ? terminal::Type::local : terminal::Type::network;
        return connections_
            .open(options_.terminal, "new", type, {.by = by, .peer_address = ""}, now_)
            ->terminal.id();
    }
    TerminalId dial() {
        const std::size_t link = peering_.take_dials(now_).at(0);
        return peering_.on_dialled(link, {.by = Entry::dialled, .peer_address = ""}, now_);
    }

    void on_bytes(TerminalId id, base::ByteView bytes) {
        connections_.find(id)->terminal.on_bytes(bytes, nullptr, now_, *this);
    }
    base::Bytes take_output(TerminalId id) {
        terminal::OutputQueue& output = connections_.find(id)->terminal.output();
        base::Bytes bytes;
        for (const base::Chunk& chunk : output.take()) {
            base::append(bytes, chunk.view());
        }
        output.written(bytes.size());
        return bytes;
    }

    void turn() {
        gossip_.on_deadline(now_);
        refresh();
        for (const auto& announce : gossip_.take_outgoing([](LinkId) { return true; })) {
            connections_.find(peering_.neighbours().find(announce.link)->terminal)
                ->terminal.send_control(envelope::Kind::announce, announce.body, now_);
        }
        peering_.send_acks(now_);
        forwarding_.on_deadline(now_);
        forwarding_.turn(now_);
        forwarding_.transmitter.send_pieces(forwarding_.neighbours, now_);
    }

    const Counters& counters() const { return forwarding_.counters; }

private:
    // Routes and services reach the table only here, between two envelopes.
    void refresh() {
        if (services_.take_new_version()) {
            gossip_.set_services([this](const auto&) { return services_.catalog(); }, now_);
            table_.note_changed(gossip_.changed());
        }
        if (table_.behind(gossip_, services_) > 0) {
            table_.update(gossip_, services_, &availability_, now_);
            forwarding_.on_table_changed(now_);
        }
    }

    void on_hello(TerminalId from, envelope::Hello hello) override {
        Connection& peer = *connections_.find(from);
        if (hello.role == envelope::Role::router) {
            return peering_.on_hello(peer, hello, now_);
        }
        connections_.name_client(peer, from, options_.machine);
        peer.terminal.accept(peer.client, hello);
        peer.terminal.say_hello(our_hello(options_), now_);
        services_.attach(from, hello.services, now_);
    }

    void on_frame(TerminalId from, const envelope::Frame& frame) override {
        Connection& peer = *connections_.find(from);
        const Neighbour* link = peering_.neighbours().find(peer.neighbour);
        refresh();
        switch (frame.kind) {
            case envelope::Kind::envelope:
                peering_.on_envelope(
                    peer, envelope::header_size + frame.pin.size() + frame.body.size(), now_);
                return forwarding_.on_envelope(peer, frame, now_);
            case envelope::Kind::piece:
                if (auto whole = peering_.on_piece(peer, frame, now_)) {
                    forwarding_.on_envelope(peer, whole->frame, now_);
                }
                return;
            case envelope::Kind::announce:
                gossip_.on_announce(peer.neighbour, frame.body, now_);
                return table_.note_changed(gossip_.changed());
            case envelope::Kind::ack:
                return peering_.on_ack(peer, frame.body, now_);
            case envelope::Kind::hold:
                return forwarding_.backpressure.held().on_hold(
                    *link, envelope::read_hold(frame.body).value_or(""), now_,
                    envelope::read_allowance(frame.body));
            case envelope::Kind::resume:
                return forwarding_.backpressure.held().on_resume(
                    *link, envelope::read_hold(frame.body).value_or(""), now_);
            default:
                return;
        }
    }

    void on_link_up(const Neighbour& link, std::uint16_t cost) override {
        gossip_.on_link_up(link.id, link.machine, cost, now_);
    }
    // No connection ends in these tests.
    void on_goodbye(TerminalId, const envelope::Goodbye&) override {}
    void close(Connection&, std::string_view, std::string_view) override {}
    void on_link_resumed(const Neighbour&) override {}
    void on_link_down(Neighbour, const std::string&, bool) override {}

    Options options_;
    const base::Instant& now_;
    std::vector<base::Report> reports_;
    ConnectionTable connections_;
    services::LocalServices services_;
    gossip::Gossip gossip_{options_.gossip, options_.machine, options_.incarnation};
    Traffic traffic_;
    ConnectionLimits limits_{options_, connections_, reports_, {}};
    Peering peering_{{options_, connections_, limits_, traffic_, reports_}, base::Random(1), *this};
    RouteTable table_{options_.machine};
    Availability availability_{options_, table_};
    Paths paths_{peering_.neighbours(), table_, gossip_};
    Forwarding forwarding_{{options_, connections_, peering_.neighbours(), table_, paths_, calls_,
                            availability_, services_.attachments()},
                           {}};
    Calls calls_{options_, connections_, forwarding_.destinations, forwarding_.counters,
                 forwarding_.outlet};
};

}  // namespace jetway::router
