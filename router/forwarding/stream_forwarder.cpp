#include "router/forwarding/stream_forwarder.h"

#include <algorithm>

#include "router/streams/message.h"

namespace jetway::router {

namespace {

constexpr std::size_t bulk_frame_bytes_min = 1'024;
// On a shorter link, the additional writes would cost more time than the queue does.
constexpr base::Duration expedited_round_trip_min = std::chrono::milliseconds(5);
constexpr int bulk_round_trips = 4;

// The end that dials replaces a silent second connection. But it doesn't notice the silence while it
// sends nothing. Frames on the link's own connection make it answer.
bool is_given_up(const terminal::Terminal& second, base::Instant now) {
    return second.silent() && !second.dialled() &&
           now - 2 * second.liveness().answer_timeout() >= second.liveness().suspect_at();
}

}  // namespace

StreamForwarder::Sent StreamForwarder::send(std::string_view machine, base::ByteView head,
                                            base::ByteView data,
                                            const std::shared_ptr<base::Bytes>* owner,
                                            base::Instant now, bool is_protected) {
    if (!std::exchange(follows_ways_, true)) {
        for (const gossip::Gossip::MachineView& known : gossip_.machines()) {
            note_changed(known.machine);
        }
    }
    const Neighbour* next = paths_.for_stream(machine, is_protected);
    const Outgoing frame{.machine = machine,
                         .hops = options_.hop_limit,
                         .head = head,
                         .data = data,
                         .owner = owner,
                         .flags = is_protected ? envelope::flag::is_protected : std::uint8_t{0}};
    const std::optional<Refusal> why = pass_on(frame, next, options_.terminal.low_mark(), now);
    if (why) {
        return *why == Refusal::overloaded ? Sent::full : Sent::no_way;
    }
    for (StreamCounters* counters : counters_with(next->machine)) {
        counters->sent.add(frame.size());
    }
    return Sent::yes;
}

bool StreamForwarder::on_frame(const Connection& from, const envelope::Frame& frame,
                               base::Instant now) {
    const Outgoing outgoing{.machine = frame.pin,
                            .hops = frame.hops,
                            .head = {},
                            .data = frame.body,
                            .owner = frame.owner};
    if (frame.pin == options_.machine) {
        for (StreamCounters* counters : counters_with(from.terminal.peer_machine())) {
            counters->delivered.add(outgoing.size());
        }
        return true;
    }
    const Neighbour* next = paths_.next_hop(frame.pin);
    const std::optional<Refusal> why = relay(outgoing, next, now);
    if (next == nullptr) {
        ++traffic_.streams().dropped[static_cast<std::size_t>(*why)];
        return false;
    }
    for (StreamCounters* counters : counters_with(next->machine)) {
        if (why) {
            ++counters->dropped[static_cast<std::size_t>(*why)];
        } else {
            counters->forwarded.add(outgoing.size());
        }
    }
    return false;
}

// A relay doesn't know when a stream ends. So its span is that of the message that opens it.
std::optional<Refusal> StreamForwarder::relay(const Outgoing& frame, const Neighbour* next,
                                              base::Instant now) {
    const std::size_t queue = options_.terminal.queue;
    const std::optional<streams::Message> message = tracer_ != nullptr && tracer_->is_on()
                                                        ? streams::read_message(frame.data, nullptr)
                                                        : std::nullopt;
    if (!message || message->kind != streams::Message::Kind::open) {
        return pass_on(frame, next, queue, now);
    }
    const auto request = envelope::read_stream_request(message->bytes);
    const std::string_view text = base::as_text(frame.data);
    const tracing::SpanIds ids = request && text.ends_with(request->traceparent)
                                     ? tracer_->continue_trace(request->traceparent)
                                     : tracing::SpanIds{};
    if (ids.empty()) {
        return pass_on(frame, next, queue, now);
    }
    const base::Bytes body = tracing::with_span(
        frame.data, text.substr(text.size() - request->traceparent.size()), ids.own.span);
    const std::optional<Refusal> why = pass_on(
        {.machine = frame.machine, .hops = frame.hops, .head = {}, .data = body}, next, queue, now);
    tracing::Span span(ids, tracing::Span::Kind::internal, "relay", request->service, now);
    why ? span.fail(refusal_code(*why), "the frame that opens the stream was dropped")
        : span.set("jetway.next_hop", next->machine);
    tracer_->end(span, now);
    return why;
}

// Queues the frame for the next router, unless the queue would then have more than `most` bytes.
// Returns the reason if that isn't possible.
std::optional<Refusal> StreamForwarder::pass_on(const Outgoing& frame, const Neighbour* next,
                                                std::size_t most, base::Instant now) {
    if (next == nullptr || !next->streams) {
        return Refusal::no_route;
    }
    if (frame.hops <= 1) {
        return Refusal::hop_limit;
    }
    constexpr std::size_t length_size = 4;  // a frame's `length` doesn't count its own bytes
    if (next->max_frame != 0 && frame.size() - length_size > next->max_frame) {
        return Refusal::too_large;
    }
    Connection* carrier = connections_.find(next->stream_terminal);
    // If large packets have stopped the second connection, they would stop the link's own one, too.
    // That one gets smaller packets once the check has failed.
    const bool may_share = !next->mtu.has_doubt() || frame.size() <= MtuCheck::small_frame_bytes;
    if (carrier == nullptr || next->mtu.has_failed() ||
        (may_share && (!carrier->terminal.up() || is_given_up(carrier->terminal, now))) ||
        (frame.flags != 0 && !carrier->is_private)) {
        // Envelopes use this connection. Below its low mark, nobody who sends them has to hold.
        carrier = connections_.find(next->terminal);
        most = std::min(most, options_.terminal.low_mark());
    }
    const envelope::Header header{.kind = envelope::Kind::stream,
                                  .flags = frame.flags,
                                  .hops = static_cast<std::uint8_t>(frame.hops - 1),
                                  .pin = frame.machine};
    if (carrier != nullptr && carrier->terminal.for_streams() &&
        next->round_trip >= expedited_round_trip_min) {
        if (frame.size() >= bulk_frame_bytes_min) {
            carrier->bulk_until = now + bulk_round_trips * next->round_trip;
        } else if (now < carrier->bulk_until && expedite(frame, header, *next, now)) {
            return std::nullopt;
        }
    }
    if (carrier != nullptr && carrier->terminal.for_streams() &&
        queues_.is_slow(carrier->terminal, now)) {
        return queues_.push(carrier->terminal, header, frame.head, frame.data, most)
                   ? std::nullopt
                   : std::optional(Refusal::overloaded);
    }
    if (carrier == nullptr ||
        !carrier->terminal.send_stream(header, frame.head, frame.data, frame.owner, most, now)) {
        return Refusal::overloaded;
    }
    connections_.list_for_write(*carrier);
    return std::nullopt;
}

// Sends a bare acknowledgement over the link's own connection, unless that has a queue, too. Returns
// false if it has not sent the frame.
bool StreamForwarder::expedite(const Outgoing& frame, const envelope::Header& header,
                               const Neighbour& next, base::Instant now) {
    Connection* first = connections_.find(next.terminal);
    if (first == nullptr || first->terminal.silent() ||
        next.kept_bytes() >= streams::Budget::first || (frame.flags != 0 && !first->is_private) ||
        (!frame.head.empty() && !frame.data.empty())) {
        return false;
    }
    std::optional<streams::Message> message =
        streams::read_message(frame.head.empty() ? frame.data : frame.head, nullptr);
    if (!message || message->kind != streams::Message::Kind::data || message->flags != 0 ||
        message->received == 0 || !message->bytes.empty()) {
        return false;
    }
    message->sequence = 0;  // otherwise the bytes that it overtakes would look lost
    base::Bytes body;
    streams::append_head(body, *message);
    const std::size_t most = std::min(streams::Budget::least, options_.terminal.low_mark());
    if (!first->terminal.send_stream(header, body, {}, nullptr, most, now)) {
        return false;
    }
    connections_.list_for_write(*first);
    return true;
}

streams::PathTraits StreamForwarder::path_to(std::string_view machine, bool is_protected) const {
    const Neighbour* next = paths_.for_stream(machine, is_protected);
    const Connection* link = next != nullptr ? connections_.find(next->stream_terminal) : nullptr;
    if (link == nullptr) {
        return {};
    }
    // We don't know the longest frame that a router behind a relay accepts.
    const std::size_t frame_max = next->machine == machine ? next->max_frame : 0;
    return {.has_bbr = link->tcp && link->tcp->bbr == base::TcpStatistics::Bbr::granted,
            .piece_bytes_max = std::min(frame_max, options_.terminal.low_mark()) / 2,
.envelopes = next->forwarded + next->envelopes_in};
}

std::string_view StreamForwarder::own_address_to(std::string_view machine) const {
    const Neighbour* next = paths_.next_hop(machine);
    const Connection* link = next != nullptr ? connections_.find(next->terminal) : nullptr;
    return link != nullptr ? std::string_view(link->arrival.own_address) : std::string_view();
}

std::vector<std::string> StreamForwarder::machines_behind(LinkId link) const {
    std::vector<std::string> machines;
    for (const auto& [machine, way] : ways_) {
        if (way.link == link) {
            machines.push_back(machine);
        }
    }
    return machines;
}

StreamForwarder::WayNews StreamForwarder::note_changed(std::string_view machine) {
    if (!follows_ways_) {
        return WayNews::none;
    }
    Way way;
    if (const std::optional<gossip::Gossip::MachineView> view =
            gossip_.find(machine, gossip::RouteOrder::selected_first);
        view && view->selected != nullptr) {
        way = {view->selected->link, view->catalog != nullptr ? view->catalog->incarnation : 0,
               gossip::is_suspect(view->selected->cost)};
    }
    const auto known = ways_.find(machine);
    if (known != ways_.end() && known->second.link == way.link &&
        known->second.incarnation == way.incarnation) {
        const bool was_suspect = std::exchange(known->second.is_suspect, way.is_suspect);
        return way.is_suspect && !was_suspect ? WayNews::suspect : WayNews::none;
    }
    if (way == Way{} && known == ways_.end()) {
        return WayNews::none;
    }
    if (way == Way{}) {
        ways_.erase(known);
    } else {
        ways_.insert_or_assign(std::string(machine), way);
    }
    return WayNews::changed;
}

}  // namespace jetway::router
