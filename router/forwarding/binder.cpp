#include "router/forwarding/binder.h"

#include <algorithm>
#include <iterator>

#include "envelope/packer.h"
#include "router/calls/envelope_spans.h"
#include "router/table/queries.h"
#include "router/transit/listeners.h"

namespace jetway::router {

namespace flag = envelope::flag;

void Binder::receive(Connection& from, Transit& transit, const envelope::Frame& frame,
                     base::Instant now) {
    from.forwarding.last_envelope = now;
    transit.has_headroom = frame.has_headroom;
    transit.flags &= flag::trace;  // only routers may set the other flags
    transit.hops = frame.hops == 0 ? of_.options.hop_limit : frame.hops;
    ReportTo& report_to = transit.delivery.report_to;
    report_to = Delivery::sender_of(from, frame.flags, from.forwarding.envelopes_in);
    if (transit.parse() != nullptr && !repair_or_refuse(transit, now)) {
        return;
    }
    std::shared_ptr<base::Bytes> unlinked;
    if (from.forwarding.flows.is_on && !transit.view.in_reply_to.empty()) {
        take_answer_link(from, transit, unlinked, now);
    }
    if (!pass(transit, of_.addresses.check_source(from, transit), now) ||
        (from.rules != nullptr &&
         !pass(transit, of_.addresses.check_destination(from, transit), now)) ||
        (transit.view.destination.starts_with("router@") &&
         !pass(transit, of_.addresses.check_request(from, transit), now)) ||
        (!transit.view.reply_to.empty() &&
         !pass(transit, of_.addresses.check_reply_to(transit), now))) {
        return;
    }
    if (transit.view.is_durable && of_.delivery.keeper() != nullptr) {
        return of_.delivery.keeper()->take(transit, now);
    }
    if (from.forwarding.envelopes_in % AnswerWatch::every == 0) {
        of_.answer_watch.begin(from.terminal.id(), transit.view, now - from.forwarding.watched,
                               now);
        from.forwarding.watched = now;
    }
    from.forwarding.open_requests.on_sent(transit.view, now);
    if (const ProtectedCallers& callers = from.forwarding.protected_callers; !callers.empty()) {
        transit.is_protected =
            transit.view.is_answer() && callers.contains(transit.view.destination);
    }
    if (!transit.view.in_reply_to.empty()) {
        from.forwarding.work.on_answer();
        of_.calls.on_answer(transit, now);
    }
    std::shared_ptr<base::Bytes> sampled;
    if (of_.calls.tracer().is_on()) {
        begin_span(of_.calls.tracer(), transit, &from.forwarding, of_.options.terminal.max_frame,
                   sampled, now);
    }
    mark(transit, sort_of(transit.view, report_to.is_set()));
    if (report_to.is_set() && transit.job.role != JobRole::none) {
        of_.delivery.settle(std::exchange(report_to, {}), {}, now);
    }
    if (transit.job.role == JobRole::none || !of_.calls.farm().take_answer(transit, now)) {
        bind(transit, now);
    }
}

// Refuses the envelope if something is wrong with it. Returns true if nothing is.
bool Binder::pass(Transit& transit, const std::optional<AddressCheck::Wrong>& wrong,
                  base::Instant now) {
    if (!of_.clearance.pass(transit, wrong, now) && !transit.view.in_reply_to.empty()) {
        const std::string service(envelope::split_address(transit.view.source).service);
        if (!of_.calls.farm().on_forbidden_answer(transit, wrong->why, now) &&
            !of_.options.access.may_offer(service, of_.options.machine) &&
            of_.attachments.names(transit.from).contains(service)) {
            replace_answer(*of_.connections.find(transit.from), transit, now);
        }
    }
    return !wrong;
}

// An error takes the place of the answer. It may only end a request that the service could answer.
void Binder::replace_answer(Connection& from, const Transit& answer, base::Instant now) {
    const envelope::Address to = envelope::split_address(answer.view.destination);
    const Connection* client =
        to.machine == of_.options.machine ? of_.connections.find_client(to.service) : nullptr;
    const bool may_fail =
        client == nullptr
            ? of_.access.may_answer(answer, answer.view.destination)
            : of_.access.may_fail(answer, answer.view.destination, answer.view.in_reply_to) ||
                  of_.access.is_from_former_provider(answer, {.terminal = client->terminal.id()});
    if (may_fail && (from.rules == nullptr || !of_.addresses.check_destination(from, answer))) {
        from.forwarding.work.on_answer();
        of_.calls.on_offer_removed(answer.view, of_.options.machine, now);
    }
}

[[gnu::cold, gnu::noinline]] bool Binder::repair_or_refuse(Transit& transit, base::Instant now) {
    if (base::Bytes body = envelope::without_nil_keys(transit.body); !body.empty()) {
        repaired_body_ = std::make_shared<base::Bytes>(std::move(body));
        transit.set_body(repaired_body_);
    }
    return of_.clearance.parse(transit, now);
}

// The receiver doesn't see the link, because it names a flow of the hairpin's sender.
void Binder::take_answer_link(const Connection& from, Transit& answer,
                              std::shared_ptr<base::Bytes>& body, base::Instant now) {
    if (const std::optional<envelope::AnswerLink> link = envelope::find_answer_link(answer.body)) {
        if (of_.delivery.inflows().take_answered(from, *link)) {
            answer.delivery.report_to = {link->part.flow, link->number, ReportTo::Kind::hairpin};
        }
        if (!answer.view.error.empty() && answer.delivery.report_to.is_set()) {  // it was too large
            of_.delivery.settle(
                {std::exchange(answer.delivery.report_to, {}).party, link->number,
                 ReportTo::Kind::flow},
                {.kind = envelope::Fate::Kind::raised,
                 .error = envelope::shared_error(
                     {"failed", "its answer can't be sent", of_.options.machine, {}})},
                now);
        }
        body = std::make_shared<base::Bytes>(
            envelope::without_answer_link(answer.body, answer.view, *link));
        answer.set_body(body);
    }
}

void Binder::mark(Transit& transit, Sort sort) {
    if (transit.job.role == JobRole::none && !transit.traced()) {
        transit.sort = sort;
        transit.delivery.order = sort == Sort::message ? of_.delivery.next_order() : 0;
    }
}

Transit Binder::own_transit(envelope::EnvelopeFields fields, std::shared_ptr<base::Bytes>& body,
                            base::Instant now) {
    const std::string own_address = envelope::make_address("router", of_.options.machine);
    fields.source = fields.source.empty() ? own_address : fields.source;
    body = std::make_shared<base::Bytes>();
    envelope::append_envelope(*body, fields);
    ++of_.counters.originated;
    return {.origin = Origin::self, .body = *body, .owner = &body, .arrived = now};
}

void Binder::originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                       bool is_protected, const ReportTo& report_to) {
    std::shared_ptr<base::Bytes> body;
    Transit transit = own_transit(fields, body, now);
    transit.flags = flags;
    transit.delivery.report_to = report_to;
    // The other machine may have a higher hop limit.
    const bool must_get_back =
        fields.error != nullptr && (fields.error->code == envelope::notice::pool_too_far ||
                                    fields.error->code == envelope::notice::receipt);
    transit.hops = must_get_back ? std::uint8_t{UINT8_MAX} : of_.options.hop_limit;
    const bool is_ours = fields.source.empty() ||
                         envelope::split_address(fields.source).machine == of_.options.machine;
    transit.is_protected = is_protected || (is_ours && !transit.dry() &&
                                            of_.access.own_callers().contains(fields.destination));
    if (!of_.clearance.parse(transit, now)) {
        return;
    }
    if (!transit.view.in_reply_to.empty()) {
        of_.calls.on_answer(transit, now);
    }
    std::shared_ptr<base::Bytes> sampled;
    if (of_.calls.tracer().is_on()) {
        begin_span(of_.calls.tracer(), transit, nullptr, of_.options.terminal.max_frame, sampled,
                   now);
    }
    // An error waits for no successor. One without `inReplyTo` is for no handler.
    if (const Sort sort = sort_of(transit.view, false);
        sort != Sort::other && !is_for_no_handler(transit.view) && is_ours) {
        mark(transit, fields.error != nullptr ? Sort::request : sort);
    }
    bind(transit, now);
}

// Binds an envelope at its first router.
void Binder::bind(Transit& transit, base::Instant now) {
    if (transit.delivery.order != 0 && !of_.delivery.lanes().is_clear() &&
        of_.delivery.lanes().park_behind(transit, now)) {
        return;
    }
    const Destination to = of_.find(transit);
    if (transit.delivery.was_released && transit.sort != Sort::message &&
        awaits_instance(transit, to, {}, now)) {
        return;
    }
    if (transit.is_copy_for_one_machine()) {
        return send_copy(transit, to, now);
    }
    const Decision decision = decide_at_first(to, transit.view.destination, &transit.view, now);
    if (!to.address.machine.empty()) {
        transit.pin = to.address.machine;
        if (to.machine != nullptr && to.machine->stopping && to.service != nullptr &&
            of_.waits.wait_for_return(transit, Refusal::no_instance, now)) {
            return;
        }
    }
    if (to.service != nullptr && to.service->http && transit.job.role == JobRole::none &&
        is_query(transit.view) &&
        machine_for_query(of_.table(), transit.view.destination) != nullptr) {
        carry_out(transit, to, {.outcome = Decision::Outcome::asked}, now);
    } else if (!of_.delivery.lanes().is_clear() && wait_behind_messages(transit, decision, now)) {
        return;
    } else if (transit.view.id.empty() ||
               !of_.clearance.offer_to_farm(transit, to, decision, now)) {
        carry_out(transit, to, decision, now);
    }
}

// Programs confirm their messages with a request, so that must not overtake them after a restart.
bool Binder::wait_behind_messages(Transit& transit, const Decision& decision, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    if (!decision.leads_on() || transit.delivery.order != 0 || transit.delivery.was_released ||
        transit.origin != Origin::service || transit.is_job() ||
        !of_.delivery.lanes().is_catching_up(view.source, view.destination) ||
        of_.availability.pool_policy(envelope::split_address(view.destination).service) !=
            nullptr) {
        return false;
    }
    if (std::exchange(transit.lack, Lack::turn) != Lack::turn) {
        transit.expires = std::min(now + Availability::restart_timeout,
                                   now + (Availability::just_before_timeout(view, now) - now) / 2);
    }
    return of_.route_wait.add(transit, now) == RouteWait::Added::waits;
}

// An event also goes to listeners that aren't up at this moment.
Decision Binder::decide_at_first(const Destination& to, std::string_view text,
                                 const envelope::EnvelopeView* envelope, base::Instant now) const {
    Decision decision =
        Decider(of_.table(), of_.connections, of_.backpressure, envelope, now).at_first(to, text);
    if (decision.outcome == Decision::Outcome::refused && to.address.everywhere() &&
        decision.refusal != Refusal::bad_envelope &&
        !listening_machines(to, of_.table(), of_.availability, now, is_request(envelope)).empty()) {
        decision.outcome = Decision::Outcome::copied;
    }
    return decision;
}

void Binder::carry_out(Transit& transit, const Destination& to, const Decision& decision,
                       base::Instant now) {
    const bool is_forwarded = decision.outcome == Decision::Outcome::forwarded;
    if (!is_forwarded && decision.outcome != Decision::Outcome::copied) {
        deliverer_.carry_out(transit, to, decision, now);
    } else if (of_.clearance.clear(transit, to, decision, now)) {
        is_forwarded ? forwarder_.forward(transit, decision.link, now)
                     : copy_to_all(transit, to, now);
    }
}

// Only the caller knows in the end who has not answered.
void Binder::tell_whom_asked(const Transit& request, const Destination& to,
                             const std::vector<std::string_view>& machines,
                             const std::vector<std::string_view>& absent, base::Instant now) {
    const std::vector<std::string_view> asked = once_for_each_answer(to, machines, of_.table());
    base::Bytes body;
    envelope::Packer packer(body);
    packer.array(3).raw(request.view.id).array(static_cast<std::uint32_t>(asked.size()));
    for (const std::string_view name : asked) {
        packer.text(name);
    }
    packer.array(static_cast<std::uint32_t>(absent.size()));
    for (const std::string_view name : absent) {
        packer.array(2).text(name).text(why_missed({name}, of_.availability, now));
    }
    Connection& caller = *of_.connections.find(request.from);
    caller.terminal.send_control(envelope::Kind::asked, body, now);
    of_.connections.list_for_write(caller);
}

// `service@*`: every machine that has the service gets a copy.
void Binder::copy_to_all(Transit& transit, const Destination& to, base::Instant now) {
    const std::vector<std::string_view> machines =
        listening_machines(to, of_.table(), of_.availability, now, is_request(&transit.view));
    const std::vector<std::string_view> absent = absent_listeners(to, machines, of_.availability);
    const Connection* caller = of_.connections.find(transit.from);
    if (transit.view.timeout_at != 0) {
        if (caller != nullptr && caller->forwarding.flows.has_outcomes &&
            !transit.view.id.empty()) {
            tell_whom_asked(transit, to, machines, absent, now);
        }
    } else if (!transit.dry()) {
        transit.delivery.report_to = of_.delivery.split(transit.delivery.report_to,
                                                        machines.size() + (absent.empty() ? 0 : 1));
        if (!absent.empty()) {
            ++of_.counters.originated;
            Transit missed = transit;
            missed.pin = absent.front();
            of_.refuser.refuse(missed, Refusal::no_route, why_missed(absent, of_.availability, now),
                               now, base::cause::unreachable);
        }
    }
    of_.counters.originated += machines.size() - 1;
    if (!transit.span.empty()) {
        end_span(of_.calls.tracer(), transit, "broadcast", {}, now);
    }
    for (const std::string_view name : machines) {
        Transit copy = transit;
        copy.pin = name;
        copy.expires = base::never;
        send_copy(copy, to, now);
    }
}

void Binder::send_copy(Transit& copy, const Destination& to, base::Instant now) {
    const std::string_view text = copy.view.destination;
    const bool is_here = copy.pin == of_.options.machine;
    const Decision decision =
        is_here ? of_.decider(copy.view, now).here(to, text)
                : of_.decider(copy.view, now).on_the_way(of_.table().machine(copy.pin), text);
    if (to.address.every_instance() && is_here) {
        deliverer_.copy_to_instances(copy, to, decision, now);
    } else {
        carry_out(copy, to, decision, now);
    }
}

void Binder::bind_released(Transit& call, const Release& release, base::Instant now) {
    constexpr std::uint8_t releases_max = 12;
    const Connection* sender =
        of_.connections.find_client(envelope::split_address(call.view.source).service);
    call.from = sender != nullptr ? sender->terminal.id() : 0;
    const Destination to = of_.find(call);
    const envelope::Address there{to.service != nullptr ? to.service->name : to.address.service,
                                  release.machine};
    // A new rule holds at other machines, too. The call waits until this one has it.
    const Decision other =
        call.sort == Sort::event || (release.why != nullptr && release.why->code == "forbidden")
            ? Decision{}
            : choose(call, of_.table().machine(release.machine), now);
    call.pin = call.sort == Sort::event ? release.machine : to.address.machine;
    // The table may be behind that machine, or the other way round.
    const bool is_listed = of_.availability.has_instance(there);
    const base::Instant retry_at =
        now + std::chrono::milliseconds(20) * (1U << std::min<unsigned>(call.delivery.releases, 6));
    const bool may_go_on = ++call.delivery.releases <= releases_max || release.why == nullptr;
    if (may_go_on && other.bound && other.outcome != Decision::Outcome::refused &&
        other.machine->reachable()) {
        send_as(call, other, now);
    } else if (release.why != nullptr &&
               (!may_go_on || release.is_final ||
                (is_listed && retry_at >= Availability::just_before_timeout(call.view, now)))) {
        of_.refuser.refuse_for(call, *release.why, now);
    } else if (is_listed) {
        call.lack = Lack::turn;
        call.expires = retry_at;
        if (of_.route_wait.add(call, now) != RouteWait::Added::waits) {
            of_.refuser.refuse(call, Refusal::overloaded, "too many envelopes wait for a route",
                               now);
        }
    } else if (!awaits_instance(call, to, release, now)) {
        bind(call, now);
    }
}

// A machine that is named is tried whatever the table says, but not again once it has had no instance.
// Returns true if the call waits for one, or is refused.
bool Binder::awaits_instance(Transit& call, const Destination& to, const Release& release,
                             base::Instant now) {
    const std::string_view machine = call.sort == Sort::event ? call.pin : to.address.machine;
    const envelope::Address there{to.service != nullptr ? to.service->name : to.address.service,
                                  machine};
    if (!of_.availability.is_reachable(machine) || of_.availability.has_instance(there) ||
        (to.service != nullptr && to.service->http)) {
        return false;
    }
    call.pin = machine;
    call.lack = Lack::instance;
    if (release.is_awaited) {
        call.expires = std::min(now + Availability::restart_timeout,
                                Availability::just_before_timeout(call.view, now));
    }
    if (of_.waits.wait_for_return(call, Refusal::no_instance, now)) {
        return true;
    }
    if (call.expires != base::never && call.expires > now) {
        of_.waits.wait_for_route(call, now);
    } else if (release.why != nullptr) {
        of_.refuser.refuse_for(call, *release.why, now);
    } else {
        of_.refuser.refuse(call, Refusal::no_instance, "its instance has ended", now);
    }
    return true;
}

Decision Binder::choose(Transit& message, const MachineEntry* avoided, base::Instant now) {
    const Destination to = of_.find(message);
    return of_.decider(message.view, now).without(avoided).at_first(to, message.view.destination);
}

void Binder::send_as(Transit& message, const Decision& decision, base::Instant now) {
    const Destination to = of_.find(message);
    message.pin = to.address.machine;
    of_.end_wait(message.arrived, now, [&] {
        if (!of_.clearance.offer_to_farm(message, to, decision, now)) {
            carry_out(message, to, decision, now);
        }
    });
}

// Other senders can keep a queue congested for ever. So a backlog goes on while there is headroom.
bool Binder::has_room(const Transit& message, const Decision& decision) const {
    const terminal::Options& limits = of_.options.terminal;
    const std::string_view service = envelope::split_address(message.view.destination).service;
    if (const Connection* taker = of_.connections.find(decision.terminal)) {
        return taker->terminal.output().size() <= limits.high_mark() &&
               taker->forwarding.backlog.excess(service, limits) <= limits.queue;
    }
    if (const HeldDestination* held =
            of_.backpressure.held().find(decision.machine->name, service)) {
        return held->waiting.bytes() <= limits.low_mark();
    }
    return std::ranges::all_of(of_.paths.own_links(*decision.machine), [&](LinkId id) {
        const Neighbour* link = of_.neighbours.find(id);
        return link == nullptr ||
               link->kept_bytes() <= std::min(limits.unacknowledged, limits.queue) / 2;
    });
}

void Binder::originate_over(LinkId link, envelope::EnvelopeFields fields, base::Instant now) {
    std::shared_ptr<base::Bytes> body;
    Transit transit = own_transit(fields, body, now);
    transit.trust = Trust::link;  // so it asks for no direct link
    transit.hops = UINT8_MAX;
    transit.pin = envelope::split_address(fields.destination).machine;
    forwarder_.forward(transit, link, now);
}

std::deque<WaitingQueue::Entry> Binder::take_queued(const WaitingQueue::Filter& is_wanted) {
    std::deque<WaitingQueue::Entry> all = of_.backpressure.held().take_if(is_wanted);
    std::ranges::move(of_.route_wait.take_if(is_wanted), std::back_inserter(all));
    return all;
}

std::vector<envelope::FlowTag> Binder::take_unacknowledged() {
    const auto is_own = [this](const envelope::Frame& frame) {
        envelope::EnvelopeView view;
        return envelope::has_flow_tag(frame.body) &&
               envelope::read_envelope(frame.body, view) == nullptr && view.error.empty() &&
               envelope::split_address(view.source).machine == of_.options.machine;
    };
    std::vector<envelope::FlowTag> tags;
    of_.neighbours.for_each([&](Neighbour& neighbour) {
        for (const OwnedEnvelope& envelope : neighbour.take_back(is_own)) {
            ++of_.counters.returned;
            ++of_.counters.handed_over;
            if (const auto tagged = envelope::read_flow_tag(envelope.frame().body)) {
                tags.push_back(tagged->tag);
            }
        }
    });
    return tags;
}

}  // namespace jetway::router
