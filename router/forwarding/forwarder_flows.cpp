// The part of Forwarder where messages enter and leave their flows, and which serves Delivery.
#include <iterator>

#include "envelope/notice.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

namespace flag = envelope::flag;

namespace {

// From this size on, the queue and the copy share one buffer.
constexpr std::size_t shared_copy_size_min = std::size_t{16} << 10U;
constexpr std::string_view no_room_for_copies = "too many messages wait for their receipts";

}  // namespace

// The receiver doesn't see the link, because it names a flow of the hairpin's sender.
void Forwarder::take_answer_link(const Connection& from, Transit& answer,
                                 std::shared_ptr<base::Bytes>& body) {
    if (const std::optional<envelope::AnswerLink> link = envelope::find_answer_link(answer.body)) {
        if (delivery_.inflows().take_answered(from, *link)) {
            answer.delivery.report_to = {link->part.flow, link->number, ReportTo::Kind::hairpin};
        }
        body = std::make_shared<base::Bytes>(
            envelope::without_answer_link(answer.body, answer.view, *link));
        answer.set_body(body);
    }
}

// The farm settles only its own machine's jobs, and keeps no order.
bool Forwarder::offer_to_farm(Transit& transit, const Destination& to, const Decision& decision,
                              base::Instant now) {
    const DeliveryMark mark = transit.delivery;
    const Sort sort = std::exchange(transit.sort, Sort::other);
    const bool has_arrived = mark.report_to.kind == ReportTo::Kind::flow;
    transit.delivery = {.report_to = has_arrived ? ReportTo{} : mark.report_to};
    const bool is_taken = calls_.farm().take_request(transit, to, decision, now);
    transit.delivery = mark;
    transit.sort = sort;
    return is_taken;
}

// A message that no flow carries counts as handled when it has left this router.
void Forwarder::settle_passed(Transit& transit, base::Instant now) {
    if (!calls_.farm().owns(transit.job)) {
        delivery_.settle(std::exchange(transit.delivery.report_to, {}), {}, now);
    }
}

// --- The first router

// A message that only just fits into a frame has no room for a tag.
bool Forwarder::enters_flow(const Transit& transit, const Neighbour& next) const {
    const MachineEntry* machine = table().machine(transit.pin);
    const std::size_t length = envelope::least_length + transit.pin.size() + transit.body.size() +
                               envelope::FlowPrefix({}, transit.body).bytes().size();
    return machine != nullptr && machine->takes_flows() &&
           (next.max_frame == 0 || length <= next.max_frame);
}

Forwarder::Sending Forwarder::send_in_flow(Transit& transit, Neighbour& next,
                                           envelope::Header header, base::Instant now) {
    Outflows& outflows = delivery_.outflows();
    Outflow* flow = outflows.open(transit, *table().machine(transit.pin), now);
    if (flow == nullptr) {
        refuser_.refuse(transit, Refusal::overloaded, no_room_for_copies, now);
        return Sending::refused;
    }
    const envelope::FlowPrefix prefix(Outflows::next_tag(*flow, transit.flags), transit.body);
    const bool is_large = transit.body.size() >= shared_copy_size_min;
    base::ByteView tagged =
        is_large ? transit.join_in_place(prefix.bytes(), transit.body) : base::ByteView();
    std::shared_ptr<base::Bytes> shared = !tagged.empty() ? *transit.owner
                                          : is_large      ? std::make_shared<base::Bytes>()
                                                          : nullptr;
    if (tagged.empty()) {
        base::Bytes& copy = is_large ? *shared : tagged_;
        copy.clear();
        copy.reserve(prefix.bytes().size() + transit.body.size());
        base::append(copy, prefix.bytes());
        base::append(copy, transit.body);
        tagged = copy;
    }
    header.flags &= static_cast<std::uint8_t>(~flag::possible_duplicate);  // the tag has that mark
    const base::ByteView body = std::exchange(transit.body, tagged);
    const auto* owner = std::exchange(transit.owner, shared != nullptr ? &shared : nullptr);
    const bool is_sent = transmitter_.send(next, header, transit, now);
    transit.body = body;
    transit.owner = owner;
    if (!is_sent) {
        return Sending::no_room;
    }
    if (shared != nullptr) {
        outflows.keep_shared(*flow, kept_of(transit, now), std::move(shared), body.size(), now);
    } else {
        outflows.keep(*flow, kept_of(transit, now), {}, body, now);
    }
    if (transit.sort == Sort::request) {
        calls_.log().on_sent(transit.view, transit.view.source, transit.is_protected);
    }
    transit.delivery.report_to = {};
    return Sending::sent;
}

// --- The last router

void Forwarder::from_flow(Transit& transit, const envelope::TaggedBody& tagged, base::Instant now) {
    Inflows& inflows = delivery_.inflows();
    const std::string probed = envelope::probed_address(transit.view);
    const bool is_probe = !probed.empty();
    Inflow* flow = inflows.flow_of(tagged.tag, transit.view.source,
                                   is_probe ? probed : transit.view.destination,
                                   transit.trust == Trust::tunnel, now);
    if (flow == nullptr) {
        return refuser_.drop(Refusal::overloaded);
    }
    flow->came_from = transit.from;
    if (is_probe) {
        inflows.on_probe(*flow, tagged.tag,
                         envelope::read_probe(transit.view.data).value_or(envelope::Probe{}), now);
        return conclude_own(transit, "router", {}, now);
    }
    if (!inflows.admit(*flow, tagged.tag, transit.is_possible_duplicate(), now)) {
        return refuser_.drop(flow->closed != nullptr ? refusal_of(flow->closed->code)
                                                     : Refusal::link_lost);
    }
    transit.body = tagged.body;
    transit.parsed = false;
    transit.is_returnable = false;
    transit.flags &= static_cast<std::uint8_t>(~(flag::reroutable | flag::possible_duplicate));
    transit.flags |= tagged.tag.is_duplicate ? flag::possible_duplicate : std::uint8_t{0};
    const ReportTo arrival{flow->id, tagged.tag.number, ReportTo::Kind::flow};
    transit.delivery.report_to = arrival;
    if (!parse(transit, now) || !pass(transit, addresses_.check_answer_address(transit), now)) {
        return;
    }
    // Its first router is about to get the same rules, and will then send it through a tunnel.
    if (transit.trust == Trust::link && access_.has_newer_rules(flow->began_at)) {
        if (const Refused why = access_.apply_rules(transit, find(transit), {})) {
            inflows.refuse_rest(flow->id, {"forbidden", why->text, options_.machine, {}}, false,
                                now);
            return refuser_.drop(Refusal::forbidden);
        }
    }
    transit.sort = sort_of(transit.view, false);
    if (transit.sort == Sort::event) {  // it may wait here, and each copy has an error of its own
        transit.delivery.report_to = {};
        inflows.on_passing(*flow, now);
    }
    deliver_here(transit, now);
    if (flow->is_deciding) {  // the farm or this router itself has taken it
        delivery_.settle(arrival, {}, now);
    }
}

// Returns false if it has refused the message.
bool Forwarder::open_local_flow(Transit& transit, Outflow*& flow, base::Instant now) {
    flow = delivery_.outflows().open(transit, table().self(), now);
    if (flow == nullptr) {
        refuser_.refuse(transit, Refusal::overloaded, no_room_for_copies, now);
    }
    return flow != nullptr;
}

// Returns the flag for the frame, which must follow at once.
std::uint8_t Forwarder::note_in_flow(Transit& transit, Outflow* local, Connection& to,
                                     const ServiceEntry& service, base::Instant now) {
    const bool wants_answer = Delivery::wants_answer(transit.view);
    if (local == nullptr) {
        Inflow* flow =
            delivery_.inflows().find(std::exchange(transit.delivery.report_to, {}).party);
        if (!Delivery::follows_handler(transit.view, service)) {
            delivery_.inflows().on_passing(*flow, now);
            return 0;
        }
        return delivery_.inflows().on_delivering(*flow, to, service.name, wants_answer, now);
    }
    delivery_.outflows().keep(*local, kept_of(transit, now), {}, transit.body, now);
    if (transit.sort == Sort::request) {
        calls_.log().on_sent(transit.view, transit.view.source, true);
    }
    transit.delivery.report_to = {};
    return delivery_.on_delivering_here(*local, to, service.name, wants_answer, now);
}

// --- For Delivery

Decision Forwarder::choose(Transit& message, const MachineEntry* avoided, base::Instant now) {
    const Destination to = find(message);
    return decider(message.view, now).without(avoided).at_first(to, message.view.destination);
}

void Forwarder::send_as(Transit& message, const Decision& decision, base::Instant now) {
    const Destination to = find(message);
    message.pin = to.address.machine;
    end_wait(message.arrived, now, [&] {
        if (!offer_to_farm(message, to, decision, now)) {
            carry_out(message, to, decision, now);
        }
    });
}

// Other senders can keep a queue congested for ever. So a backlog goes on while there is headroom.
bool Forwarder::has_room(const Transit& message, const Decision& decision) const {
    const terminal::Options& limits = options_.terminal;
    const std::string_view service = envelope::split_address(message.view.destination).service;
    if (const Connection* taker = connections_.find(decision.terminal)) {
        return taker->terminal.output().size() <= limits.high_mark() &&
               taker->forwarding.backlog.excess(service, limits) <= limits.queue;
    }
    if (const HeldDestination* held = flow_.held().find(decision.machine->name, service)) {
        return held->waiting.bytes() <= limits.low_mark();
    }
    return std::ranges::all_of(paths_.own_links(*decision.machine), [&](LinkId id) {
        const Neighbour* link = neighbours_.find(id);
        return link == nullptr ||
               link->kept_bytes() <= std::min(limits.unacknowledged, limits.queue) / 2;
    });
}

void Forwarder::send_tagged(Transit& envelope, base::Instant now) {
    follow_pin(envelope, Refusal::no_route, "the machine can't be reached", now);
}

void Forwarder::originate_over(LinkId link, envelope::EnvelopeFields fields, base::Instant now) {
    const std::string own_address = envelope::make_address("router", options_.machine);
    fields.source = own_address;
    const auto body = std::make_shared<base::Bytes>();
    envelope::append_envelope(*body, fields);
    ++counters_.originated;
    Transit transit;
    transit.origin = Origin::self;
    transit.trust = Trust::link;  // so it asks for no direct link
    transit.hops = UINT8_MAX;
    transit.pin = envelope::split_address(fields.destination).machine;
    transit.arrived = now;
    transit.set_body(body);
    forward(transit, link, now);
}

std::deque<WaitingQueue::Entry> Forwarder::take_queued(const WaitingQueue::Filter& is_wanted) {
    std::deque<WaitingQueue::Entry> all = flow_.held().take_if(is_wanted);
    std::ranges::move(waiting_.take_if(is_wanted), std::back_inserter(all));
    return all;
}

std::vector<envelope::FlowTag> Forwarder::take_unacknowledged() {
    const auto is_own = [this](const envelope::Frame& frame) {
        envelope::EnvelopeView view;
        return envelope::has_flow_tag(frame.body) &&
               envelope::read_envelope(frame.body, view) == nullptr && view.error.empty() &&
               envelope::split_address(view.source).machine == options_.machine;
    };
    std::vector<envelope::FlowTag> tags;
    neighbours_.for_each([&](Neighbour& neighbour) {
        for (const OwnedEnvelope& envelope : neighbour.take_back(is_own)) {
            ++counters_.returned;
            ++counters_.handed_over;
            if (const auto tagged = envelope::read_flow_tag(envelope.frame().body)) {
                tags.push_back(tagged->tag);
            }
        }
    });
    return tags;
}

}  // namespace jetway::router
