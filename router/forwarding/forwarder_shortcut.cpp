// The part of Forwarder for the usual envelope: small, untraced, to a destination without a policy,
// while nothing is congested. It takes a third of the instructions of the general path.
//
// Promises: it either does exactly what the general path would do, or changes nothing. The test
// suite sim.shortcut runs the same meshes with and without it.
#include "envelope/usual_envelope.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

namespace {

constexpr std::size_t shortcut_body_max = 4096;
static_assert(2 * shortcut_body_max <= FairQueue::large);

template <typename Id>
Id in_turn(const std::vector<Id>& all, std::uint32_t turn) {
    return all.size() == 1 ? all.front() : all[turn % all.size()];
}

// A client that continues a session has another terminal than its name says.
[[gnu::noinline, gnu::pure]] TerminalId terminal_of(const ConnectionTable& connections,
                                                    const Destinations::Slot& to) {
    const Connection* client = connections.find_client(std::uint64_t{to.client});
    return client != nullptr ? client->terminal.id() : 0;
}

}  // namespace

// The frame that leaves. Its body is `head` and then `rest`.
struct Forwarder::Shortcut {
    envelope::Header header;
    base::ByteView head;
    base::ByteView rest;
    std::string_view added_source{};  // is in `head`

    std::size_t size() const {
        return envelope::header_size + header.pin.size() + head.size() + rest.size();
    }
};

inline bool Forwarder::forward_quickly(Shortcut frame, const MachineEntry& machine, LinkId link,
                                       base::Instant now) {
    Neighbour* next = machine.is_sound() ? neighbours_.find(link) : nullptr;
    frame.header.pin = machine.name;
    const std::size_t size = frame.size();
    if (next == nullptr || frame.header.hops <= 1 ||
        (next->max_frame != 0 && size > next->max_frame)) {
        return false;
    }
    Connection* carrier = transmitter_.carrier_with_room(*next, size);
    if (carrier == nullptr) {
        return false;
    }
    --frame.header.hops;
    carrier->terminal.send_small(frame.header, frame.head, frame.rest, now, &next->session);
    connections_.list_for_write(*carrier);
    ++counters_.forwarded;
    ++next->forwarded;
    return true;
}

// `turns`: see Decider::here.
inline bool Forwarder::deliver_quickly(const Shortcut& frame, const envelope::EnvelopeView& view,
                                       const Destinations::Slot& to, std::uint32_t turns,
                                       base::Instant now) {
    const bool has_instance = to.service != nullptr && !to.service->here.empty();
    const TerminalId id = has_instance ? in_turn(to.service->here, to.service->turn + turns)
                          : connections_.has_renamed_clients() ? terminal_of(connections_, to)
                                                               : to.client;
    Connection* taker = connections_.find(id);
    if (taker == nullptr || taker->unhealthy || !transmitter_.has_room(*taker, frame.size()) ||
        !duplicates_.empty() ||
        (!has_instance && !base::is_same_text(taker->client, {to.text.data(), to.service_size}))) {
        return false;
    }
    if (has_instance) {
        ++to.service->turn;
        taker->forwarding.work.on_delivered(view, now);
        calls_.on_delivered(*to.service, view,
                            view.source.empty() ? frame.added_source : view.source,
                            frame.head.size() + frame.rest.size(), now);
    }
    taker->terminal.send_small(frame.header, frame.head, frame.rest, now, nullptr);
    connections_.list_for_write(*taker);
    taker->forwarding.last_envelope = now;
    taker->forwarding.open_requests.on_delivered(view);
    if (answer_watch_.watches(id)) {
        envelope::EnvelopeView seen = view;  // a copy, so that `view` stays in registers
        seen.source = seen.source.empty() ? frame.added_source : seen.source;
        answer_watch_.on_delivered(seen, now);
    }
    ++taker->forwarding.envelopes_out;
    ++counters_.delivered;
    return true;
}

// Returns nullptr if the envelope needs the general path.
inline const Destinations::Slot* Forwarder::plain_destination(
    const envelope::EnvelopeView& view) const {
    if (!view.in_reply_to.empty() && calls_.has_open_requests()) {
        return nullptr;
    }
    const Destinations::Slot* to = destinations_.remembered(view.destination);
    return to != nullptr && to->is_plain ? to : nullptr;
}

inline bool Forwarder::shortcut_from_service(Connection& from, const envelope::Frame& frame,
                                             const envelope::EnvelopeView& view,
                                             base::Instant now) {
    ForwardingState& state = from.forwarding;
    if ((frame.flags & envelope::flag::trace) != 0 || !state.protected_callers.empty() ||
        (state.envelopes_in + 1) % AnswerWatch::every == 0 ||
        state.envelopes_in + 1 >= state.next_sampled) {
        return false;
    }
    const Destinations::Slot* to = plain_destination(view);
    if (to == nullptr ||
        (from.rules != nullptr && from.rules->send && to->text != state.allowed_destination)) {
        return false;
    }
    Shortcut out{
        {.hops = frame.hops == 0 ? options_.hop_limit : frame.hops, .pin = {}}, {}, frame.body};
    if (view.source.empty() && view.entries < 15 && view.first_entry == 1) {
        source_head_.resize(1 + from.source_entry.size());
        source_head_[0] = static_cast<std::uint8_t>(frame.body[0] + 1);
        std::copy(from.source_entry.begin(), from.source_entry.end(), source_head_.begin() + 1);
        out.head = source_head_;
        out.added_source = from.address;
        out.rest = frame.body.subspan(1);
    } else if (view.source.empty() || !base::is_same_text(view.source, state.own_source)) {
        return false;
    }
    const MachineEntry* machine = to->machine;
    const bool is_bound = machine == nullptr;
    if (is_bound) {
        if (to->service == nullptr || to->service->nearest.empty()) {
            return false;
        }
        machine = &table().machine_at(in_turn(to->service->nearest, to->service->turn));
        out.header.flags = envelope::flag::reroutable;
    } else if (machine->stopping) {
        return false;
    }
    if (machine->self) {
        if (!deliver_quickly(out, view, *to, is_bound ? 1 : 0, now)) {
            return false;
        }
        passage_.count_hops(options_.hop_limit, options_.hop_limit);
    } else if (now >= machine->note_at || !forward_quickly(out, *machine, machine->own_next, now)) {
        return false;
    } else if (is_bound) {
        ++to->service->turn;
    }
    state.last_envelope = now;
    state.open_requests.on_sent(view, now);
    if (!view.in_reply_to.empty()) {
        state.work.on_answer();
        calls_.on_plain_answer(envelope::RequestKey(view.destination, view.in_reply_to).hash(),
                               view.source, view.error, out.head.size() + out.rest.size(), now);
    }
    return true;
}

inline bool Forwarder::shortcut_to_here(const envelope::Frame& frame,
                                        const envelope::EnvelopeView& view, base::Instant now) {
    const Destinations::Slot* to = plain_destination(view);
    const Shortcut out{{.flags = frame.flags, .hops = frame.hops, .pin = {}}, {}, frame.body};
    if (to == nullptr || (view.source.starts_with('r') && view.source.starts_with("router")) ||
        !deliver_quickly(out, view, *to, 0, now)) {
        return false;
    }
    passage_.count_hops(options_.hop_limit, frame.hops);
    return true;
}

inline bool Forwarder::shortcut_onward(const envelope::Frame& frame, base::Instant now) {
    const MachineEntry* machine = table().machine(frame.pin);
    const Shortcut out{{.flags = frame.flags, .hops = frame.hops, .pin = {}}, {}, frame.body};
    if (machine == nullptr || !forward_quickly(out, *machine, machine->next, now)) {
        return false;
    }
    passage_.last_transit = now;
    return true;
}

// A copy of its own, so that the usual view can stay in registers.
[[gnu::flatten, gnu::noinline]] bool Forwarder::shortcut_with_other_keys(
    Connection& from, const envelope::Frame& frame, base::Instant now) {
    envelope::EnvelopeView view;
    if (envelope::read_envelope(frame.body, view) != nullptr || !view.reply_to.empty() ||
        !view.stream.empty() ||
        (tracer().is_on() &&
         tracing::read_sampled(envelope::find_header(view.headers, tracing::header_name)))) {
        return false;
    }
    return from.terminal.is_router() ? shortcut_to_here(frame, view, now)
                                     : shortcut_from_service(from, frame, view, now);
}

// `flatten`, because the compiler takes code behind so many conditions for rare.
[[gnu::flatten, gnu::hot]] bool Forwarder::take_shortcut(Connection& from,
                                                         const envelope::Frame& frame,
                                                         base::Instant now) {
    const bool is_from_router = from.terminal.is_router();
    if (frame.body.size() > shortcut_body_max || !options_.takes_shortcuts ||
        from.is_tunnel != from.is_direct || !flow_.empty() || !options_.access.empty() ||
        (is_from_router && (frame.flags & ~envelope::flag::reroutable) != 0)) {
        return false;
    }
    bool is_done = false;
    if (is_from_router && !base::is_same_text(frame.pin, options_.machine)) {
        is_done = !from.is_direct && shortcut_onward(frame, now);
    } else if (envelope::EnvelopeView view;
               !envelope::UsualEnvelopeReader::read(frame.body, view)) {
        is_done = shortcut_with_other_keys(from, frame, now);
    } else {
        is_done = is_from_router ? shortcut_to_here(frame, view, now)
                                 : shortcut_from_service(from, frame, view, now);
    }
    if (is_done) {
        ++counters_.received;
        ++from.forwarding.envelopes_in;
    }
    return is_done;
}

}  // namespace jetway::router
