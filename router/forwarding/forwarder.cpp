#include "router/forwarding/forwarder.h"

#include <algorithm>
#include <utility>

#include "envelope/address.h"
#include "envelope/digest.h"
#include "envelope/direct.h"
#include "router/calls/envelope_spans.h"
#include "router/forwarding/handler_name.h"
#include "router/forwarding/listeners.h"
#include "router/table/queries.h"

namespace jetway::router {

using envelope::Kind;
namespace flag = envelope::flag;

namespace {
// The libraries give such an error to `on_error`.
bool is_for_no_handler(const envelope::EnvelopeView& view) {
    return !view.error.empty() && view.in_reply_to.empty() && view.source.starts_with("router@");
}
}  // namespace

Forwarder::Forwarder(const Options& options, ConnectionTable& connections,
                     NeighbourTable& neighbours, const RouteTable& table, Paths& paths,
                     Calls& calls, const Availability& availability,
                     const services::Attachments& attachments, OnRequest on_request)
    : options_(options),
      connections_(connections),
      neighbours_(neighbours),
      paths_(paths),
      calls_(calls),
      availability_(availability),
      attachments_(attachments),
      own_services_(options, connections, paths, calls, delivery_, *this, std::move(on_request)),
      destinations_(table),
      transmitter_(options.terminal, connections),
      flow_(options.terminal, connections, neighbours, paths, transmitter_, destinations_,
            counters_),
      waiting_(options, neighbours, availability),
      addresses_(options, table),
      access_(options, connections),
      refuser_(options, connections, access_, calls, availability.machines(), counters_, delivery_,
               *this, [this](std::string_view address, base::Instant now) {
                   const Decision::Outcome outcome = decide(address, now).outcome;
                   return outcome != Decision::Outcome::refused &&
                          outcome != Decision::Outcome::waits;
               }) {}

// Nearly every envelope passes the functions with `always_inline`. Calls to them would make it 5 %
// slower.

// Where envelopes come from.

void Forwarder::on_envelope(Connection& from, const envelope::Frame& frame, base::Instant now) {
    ++counters_.received;
    ++from.forwarding.envelopes_in;
    Transit transit;
    transit.from = from.terminal.id();
    transit.flags = frame.flags & flag::all;
    transit.hops = frame.hops;
    transit.body = frame.body;
    transit.owner = frame.owner;
    transit.arrived = now;
    if (from.terminal.is_router()) {
        transit.origin = Origin::router;
        transit.trust = Trust::link;
        transit.pin = frame.pin;
        std::shared_ptr<base::Bytes> sampled;
        if (calls_.tracer().is_on() &&
            ((frame.flags & flag::sampled) != 0 || frame.pin == options_.machine)) {
            begin_span(calls_.tracer(), transit, nullptr, options_.terminal.max_frame, sampled,
                       now);
        }
        const bool is_protected = from.has_protected(frame);
        if (from.arrival.claims.limits && !pass_from_confined(from, transit, is_protected, now)) {
            return;
        }
        transit.is_returnable = is_protected && (frame.flags & flag::returnable) != 0;
        from.kind != LinkKind::ordinary || is_protected
            ? from_tunnel(from, transit, is_protected, now)
            : from_router(transit, now);
    } else {
        from.forwarding.last_envelope = now;
        transit.has_headroom = frame.has_headroom;
        transit.flags &= flag::trace;  // only routers may set the other flags
        transit.hops = frame.hops == 0 ? options_.hop_limit : frame.hops;
        transit.delivery.report_to =
            Delivery::sender_of(from, frame.flags, from.forwarding.envelopes_in);
        from_service(from, transit, now);
    }
}

// Refuses the envelope if something is wrong with it. Returns true if nothing is.
bool Forwarder::pass(Transit& transit, const std::optional<AddressCheck::Wrong>& wrong,
                     base::Instant now) {
    if (wrong) {
        refuser_.refuse(transit, wrong->refusal, wrong->why, now, wrong->cause);
        if (transit.origin == Origin::service && !transit.view.in_reply_to.empty()) {
            const std::string service(envelope::split_address(transit.view.source).service);
            if (!calls_.farm().on_forbidden_answer(transit, wrong->why, now) &&
                !options_.access.may_offer(service, options_.machine) &&
                attachments_.names(transit.from).contains(service)) {
                replace_answer(*connections_.find(transit.from), transit, now);
            }
        }
    }
    return !wrong;
}

// An error takes the place of the answer. It may only end a request that the service could answer.
void Forwarder::replace_answer(Connection& from, const Transit& answer, base::Instant now) {
    const envelope::Address to = envelope::split_address(answer.view.destination);
    const Connection* client =
        to.machine == options_.machine ? connections_.find_client(to.service) : nullptr;
    const bool may_fail =
        client == nullptr
            ? access_.may_answer(answer, answer.view.destination)
            : access_.may_fail(answer, answer.view.destination, answer.view.in_reply_to) ||
                  access_.is_from_former_provider(
                      answer, {.terminal = client->terminal.id(), .message = {}});
    if (may_fail && (from.rules == nullptr || !addresses_.check_destination(from, answer))) {
        from.forwarding.work.on_answer();
        calls_.on_offer_removed(answer.view, options_.machine, now);
    }
}

// Reads the body. If it is malformed, refuses the envelope and returns false. So call it before the
// envelope is sent or delivered.
bool Forwarder::parse(Transit& transit, base::Instant now) {
    const char* wrong = transit.parse();
    return wrong == nullptr || repair_or_refuse(transit, wrong, now);
}

[[gnu::cold, gnu::noinline]] bool Forwarder::repair_or_refuse(Transit& transit, const char* wrong,
                                                              base::Instant now) {
    if (transit.origin == Origin::service) {
        if (base::Bytes body = envelope::without_nil_keys(transit.body); !body.empty()) {
            repaired_body_ = std::make_shared<base::Bytes>(std::move(body));
            transit.set_body(repaired_body_);
            wrong = transit.parse();
        }
    }
    if (wrong != nullptr) {
        refuser_.refuse(transit, Refusal::bad_envelope, wrong, now);
    }
    return wrong == nullptr;
}

[[gnu::always_inline]] inline void Forwarder::from_service(Connection& from, Transit& transit,
                                                           base::Instant now) {
    if (!parse(transit, now)) {
        return;
    }
    std::shared_ptr<base::Bytes> unlinked;
    if (from.forwarding.flows.is_on && !transit.view.in_reply_to.empty()) {
        take_answer_link(from, transit, unlinked);
    }
    if (!pass(transit, addresses_.check_source(from, transit), now) ||
        (from.rules != nullptr &&
         !pass(transit, addresses_.check_destination(from, transit), now)) ||
        (transit.view.destination.starts_with("router@") &&
         !pass(transit, addresses_.check_request(from, transit), now)) ||
        (!transit.view.reply_to.empty() &&
         !pass(transit, addresses_.check_reply_to(transit), now))) {
        return;
    }
    if (from.forwarding.envelopes_in % AnswerWatch::every == 0) {
        answer_watch_.begin(from.terminal.id(), transit.view, now - from.forwarding.watched, now);
        from.forwarding.watched = now;
    }
    from.forwarding.open_requests.on_sent(transit.view, now);
    if (const ProtectedCallers& callers = from.forwarding.protected_callers; !callers.empty()) {
        transit.is_protected =
            transit.view.is_answer() && callers.contains(transit.view.destination);
    }
    if (!transit.view.in_reply_to.empty()) {
        from.forwarding.work.on_answer();
        calls_.on_answer(transit, now);
    }
    std::shared_ptr<base::Bytes> sampled;
    if (calls_.tracer().is_on()) {
        begin_span(calls_.tracer(), transit, &from.forwarding, options_.terminal.max_frame, sampled,
                   now);
    }
    ReportTo& report_to = transit.delivery.report_to;
    mark(transit, sort_of(transit.view, report_to.is_set()));
    if (report_to.is_set() &&
        (transit.job.role != JobRole::none || transit.view.destination.ends_with('*'))) {
        delivery_.settle(std::exchange(report_to, {}), {}, now);
    }
    if (transit.job.role == JobRole::none || !calls_.farm().take_answer(transit, now)) {
        bind(transit, now);
    }
}

void Forwarder::mark(Transit& transit, Sort sort) {
    if (transit.job.role == JobRole::none && !transit.traced()) {
        transit.sort = sort;
        transit.delivery.order = sort == Sort::message ? delivery_.next_order() : 0;
    }
}

void Forwarder::from_router(Transit& transit, base::Instant now) {
    if (transit.pin == options_.machine) {
        if (!parse(transit, now)) {
            return;
        }
        if (const auto tagged = envelope::may_have_flow_tag(transit.body)
                                    ? envelope::read_flow_tag(transit.body)
                                    : std::nullopt) {
            from_flow(transit, *tagged, now);
        } else if (pass(transit, addresses_.check_answer_address(transit), now)) {
            has_job_tag(transit.body, transit.view) ? deliver_tagged(transit, now)
                                                    : deliver_here(transit, now);
        }
        return;
    }
    if (transit.pin.empty()) {
        refuser_.refuse(transit, Refusal::bad_envelope,
                        "an envelope between routers must carry a pin", now);
        return;
    }
    follow_pin(transit, Refusal::no_route, "the machine can't be reached", now);
}

// The envelope ends here. If this router passed it on, the next one would take it for ours.
void Forwarder::from_tunnel(const Connection& from, Transit& transit, bool is_protected,
                            base::Instant now) {
    if (!parse(transit, now)) {
        return;
    }
    if (!is_protected && (transit.pin == options_.machine ||
                          (options_.relays && paths_.relays_for(from.neighbour)))) {
        return from_router(transit, now);
    }
    if (!pass(transit, addresses_.check_ends(from, transit), now)) {
        return;
    }
    transit.trust = Trust::tunnel;
    transit.is_protected = true;
    transit.flags &= static_cast<std::uint8_t>(~envelope::flag::reroutable);
    from_router(transit, now);
}

void Forwarder::originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                          bool is_protected) {
    const std::string own_address =
        fields.source.empty() ? envelope::make_address("router", options_.machine) : std::string();
    if (fields.source.empty()) {
        fields.source = own_address;
    }
    auto body = std::make_shared<base::Bytes>();
    envelope::append_envelope(*body, fields);
    ++counters_.originated;
    Transit transit;
    transit.origin = Origin::self;
    transit.flags = flags;
    // The other machine may have a higher hop limit.
    const bool must_get_back =
        fields.error != nullptr && (fields.error->code == envelope::notice::pool_too_far ||
                                    fields.error->code == envelope::notice::receipt);
    transit.hops = must_get_back ? std::uint8_t{UINT8_MAX} : options_.hop_limit;
    transit.body = *body;
    transit.owner = &body;
    transit.arrived = now;
    transit.is_protected =
        is_protected || (!transit.dry() && access_.own_callers().contains(fields.destination) &&
                         envelope::split_address(fields.source).machine == options_.machine);
    if (!parse(transit, now)) {
        return;
    }
    if (!transit.view.in_reply_to.empty()) {
        calls_.on_answer(transit, now);
    }
    std::shared_ptr<base::Bytes> sampled;
    if (calls_.tracer().is_on()) {
        begin_span(calls_.tracer(), transit, nullptr, options_.terminal.max_frame, sampled, now);
    }
    // An error waits for no successor. One without `inReplyTo` is for no handler.
    if (const Sort sort = sort_of(transit.view, false);
        sort != Sort::other && !is_for_no_handler(transit.view) &&
        envelope::split_address(fields.source).machine == options_.machine) {
        mark(transit, fields.error != nullptr ? Sort::request : sort);
    }
    bind(transit, now);
}

// Where they go.

// Binds an envelope at its first router.
void Forwarder::bind(Transit& transit, base::Instant now) {
    if (transit.delivery.order != 0 && !delivery_.lanes().is_clear() &&
        delivery_.lanes().park_behind(transit, now)) {
        return;
    }
    const Destination to = find(transit);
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
            wait_for_return(transit, Refusal::no_instance, now)) {
            return;
        }
    }
    if (to.service != nullptr && to.service->http && transit.job.role == JobRole::none &&
        is_query(transit.view) && machine_for_query(table(), transit.view.destination) != nullptr) {
        Decision by_http;
        by_http.outcome = Decision::Outcome::asked;
        carry_out(transit, to, by_http, now);
    } else if (!delivery_.lanes().is_clear() && wait_behind_messages(transit, decision, now)) {
        return;
    } else if (transit.view.id.empty() || !offer_to_farm(transit, to, decision, now)) {
        carry_out(transit, to, decision, now);
    }
}

// A machine that is named is tried whatever the table says, but not again once it has had no instance.
// Returns true if the call waits for one, or is refused.
bool Forwarder::awaits_instance(Transit& call, const Destination& to, const Release& release,
                                base::Instant now) {
    const std::string_view machine = call.sort == Sort::event ? call.pin : to.address.machine;
    const envelope::Address there{to.service != nullptr ? to.service->name : to.address.service,
                                  machine};
    if (!availability_.is_reachable(machine) || availability_.has_instance(there) ||
        (to.service != nullptr && to.service->http)) {
        return false;
    }
    call.pin = machine;
    call.lack = Lack::instance;
    if (release.is_awaited) {
        call.expires = std::min(now + Availability::restart_timeout,
                                Availability::just_before_timeout(call.view, now));
    }
    if (wait_for_return(call, Refusal::no_instance, now)) {
        return true;
    }
    if (call.expires != base::never && call.expires > now) {
        wait_for_route(call, now);
    } else if (release.why != nullptr) {
        refuser_.refuse_for(call, *release.why, now);
    } else {
        refuser_.refuse(call, Refusal::no_instance, "its instance has ended", now);
    }
    return true;
}

void Forwarder::bind_released(Transit& call, const Release& release, base::Instant now) {
    constexpr std::uint8_t releases_max = 12;
    const Connection* sender =
        connections_.find_client(envelope::split_address(call.view.source).service);
    call.from = sender != nullptr ? sender->terminal.id() : 0;
    const Destination to = find(call);
    const envelope::Address there{to.service != nullptr ? to.service->name : to.address.service,
                                  release.machine};
    const Decision other =
        call.sort == Sort::event ? Decision{} : choose(call, table().machine(release.machine), now);
    call.pin = call.sort == Sort::event ? release.machine : to.address.machine;
    // The table may be behind that machine, or the other way round.
    const bool is_listed = availability_.has_instance(there);
    const base::Instant retry_at =
        now + std::chrono::milliseconds(20) * (1U << std::min<unsigned>(call.delivery.releases, 6));
    const bool may_go_on = ++call.delivery.releases <= releases_max || release.why == nullptr;
    if (may_go_on && other.bound && other.outcome != Decision::Outcome::refused &&
        other.machine->reachable()) {
        send_as(call, other, now);
    } else if (release.why != nullptr &&
               (!may_go_on || release.is_final ||
                (is_listed && retry_at >= Availability::just_before_timeout(call.view, now)))) {
        refuser_.refuse_for(call, *release.why, now);
    } else if (is_listed) {
        call.lack = Lack::turn;
        call.expires = retry_at;
        if (waiting_.add(call, now) != RouteWait::Added::waits) {
            refuser_.refuse(call, Refusal::overloaded, "too many envelopes wait for a route", now);
        }
    } else if (!awaits_instance(call, to, release, now)) {
        bind(call, now);
    }
}

// For a caller of 0.6.0: gives a protected envelope back to its first router, which has a copy.
void Forwarder::give_back(Transit& transit, base::Instant now) {
    const envelope::EnvelopeView& view = transit.view;
    calls_.send_notice({.code = envelope::notice::returned,
                        .machine = std::string(envelope::split_address(view.source).machine),
                        .service = std::string(view.destination),
                        .answer_to = std::string(view.answer_to()),
                        .id = {view.answer_id().begin(), view.answer_id().end()},
                        .is_protected = true,
                        .is_duplicate = transit.is_possible_duplicate(),
                        .number = envelope::first_of_sha256(view.data) +
                                  envelope::first_of_sha256(base::as_bytes(view.source))},
                       now);
    refuser_.drop(Refusal::no_instance);
}

// For a caller of 0.6.0: binds an envelope to another machine, because its own can't be reached.
void Forwarder::bind_again(Transit& transit, base::Instant now) {
    if (transit.hops <= 1) {
        refuser_.refuse(transit, Refusal::hop_limit, "the hop limit is used up", now);
    } else if (parse(transit, now) &&
               pass(transit, addresses_.check_answer_address(transit), now)) {
        --transit.hops;
        transit.origin = Origin::self;  // this is its first router now
        const Destination to = find(transit);
        carry_out(transit, to,
                  decider(transit.view, now).among_machines(to, transit.view.destination, false, 0),
                  now);
    }
}

// Sends an envelope on to the machine that it is bound to. If that machine can't be reached and the
// envelope can't be bound to another one, it is refused with `otherwise`.
void Forwarder::follow_pin(Transit& transit, Refusal otherwise, std::string_view message,
                           base::Instant now) {
    const MachineEntry* machine = destinations_.table().machine(transit.pin);
    const Decision decision = decider(transit.view, now).on_the_way(machine, {});
    if (goes_back(transit, machine, now)) {
        delivery_.give_back(transit);
        refuser_.drop(Refusal::no_route);
    } else if (decision.outcome == Decision::Outcome::forwarded) {
        if (transit.hops <= machine->hops) {
            refund_detour(transit, *machine);
        }
        forward(transit, decision.link, now);
    } else if (decision.outcome == Decision::Outcome::waits) {
        wait_for_route(transit, now);
    } else if (transit.reroutable()) {
        bind_again(transit, now);
    } else if (parse(transit, now) && !wait_for_return(transit, otherwise, now)) {
        refuser_.refuse(transit, otherwise, message, now, base::cause::unreachable);
    }
}

void Forwarder::deliver_tagged(Transit& transit, base::Instant now) {
    Transit untagged = transit;
    untagged.is_returnable = false;
    if (std::shared_ptr<base::Bytes> body; calls_.farm().admit_tagged(untagged, body, now)) {
        deliver_here(untagged, now);
    }
}

// Handles an envelope that is bound to this machine.
void Forwarder::deliver_here(Transit& transit, base::Instant now) {
    if (!transit.view.in_reply_to.empty()) {
        if (transit.job.role == JobRole::none &&
            calls_.log().take_repetition(transit.view, transit.is_possible_duplicate())) {
            return refuser_.drop(Refusal::link_lost);
        }
        calls_.farm().on_untagged_answer(transit, now);
        calls_.on_answer(transit, now);
    }
    const Destination to = find(transit);
    // Other routers don't see our breakers. If theirs are open, too, they send the envelope back.
    // So stop early enough for the caller to learn that reason, and not `hop-limit`.
    const bool has_instance = to.service != nullptr && !to.service->here.empty();
    const int hops_reserved = has_instance ? std::max(1, options_.hop_limit / 2) : 1;
    const bool can_give_back = transit.is_returnable &&
                               now < transit.arrived + Availability::restart_timeout &&
                               transit.view.id.size() <= InFlight::longest_id && !transit.dry();
    const bool may_rebind = (transit.reroutable() || can_give_back) && transit.hops > hops_reserved;
    const Decision decision =
        decider(transit.view, now).here(to, transit.view.destination, may_rebind, 0);
    if (decision.bound && transit.trust == Trust::tunnel) {  // only its sender can vouch for it
        return give_back(transit, now);
    }
    if (decision.bound) {  // no instance is up here, but one is elsewhere
        --transit.hops;
        transit.origin = Origin::self;
    }
    if (to.address.every_instance()) {
        copy_to_instances(transit, to, decision, now);
    } else if (transit.view.id.empty() || !offer_to_farm(transit, to, decision, now)) {
        carry_out(transit, to, decision, now);
    }
}

Decision Forwarder::decide(std::string_view destination, base::Instant now,
                           const envelope::EnvelopeView* envelope) const {
    return decide_at_first(destinations_.resolve(destination, envelope), destination, envelope,
                           now);
}

// An event also goes to listeners that aren't up at this moment.
inline Decision Forwarder::decide_at_first(const Destination& to, std::string_view text,
                                           const envelope::EnvelopeView* envelope,
                                           base::Instant now) const {
    Decision decision = Decider(table(), connections_, flow_, envelope, now).at_first(to, text);
    if (decision.outcome == Decision::Outcome::refused && to.address.everywhere() &&
        decision.refusal != Refusal::bad_envelope &&
        !listening_machines(to, table(), availability_, now).empty()) {
        decision.outcome = Decision::Outcome::copied;
    }
    return decision;
}

void Forwarder::carry_out(Transit& transit, const Destination& to, const Decision& decision,
                          base::Instant now) {
    if ((transit.is_protected || !options_.access.empty()) &&
        !pass_access(transit, to, decision, now)) {
        return;
    }
    if (!transit.view.stream.empty() || to.address.every_instance()) {
        if (const Refused why = decider(transit.view, now).why_unsupported(to, decision)) {
            return refuser_.refuse(transit, Refusal::unsupported, why->text, now);
        }
    }
    note_choice(transit.view, to, decision, transit.dry(), now);
    if (decision.machine != nullptr) {
        transit.pin = decision.machine->name;
    }
    switch (decision.outcome) {
        case Decision::Outcome::delivered:
            if (to.service != nullptr && (transit.redirected || to.wanted.capability != 0)) {
                deliver_to_handler(transit, *connections_.find(decision.terminal), *to.service,
                                   now);
            } else {
                deliver(transit, *connections_.find(decision.terminal), to.service, transit.body,
                        now);
            }
            break;
        case Decision::Outcome::forwarded:
            forward(transit, decision.link, now);
            break;
        case Decision::Outcome::router:
            conclude_own(transit, "router", own_services_.take_for_router(transit, now), now);
            break;
        case Decision::Outcome::asked:
            conclude_own(transit, "http", own_services_.take_for_http(transit, to, now), now);
            break;
        case Decision::Outcome::echo:
            ++counters_.by_loopback;
            count_delivered(transit, "lo", now);
            own_services_.echo(transit, now);
            break;
        case Decision::Outcome::copied:
            copy_to_all(transit, to, now);
            break;
        case Decision::Outcome::waits:
            wait_for_route(transit, now);
            break;
        case Decision::Outcome::refused:
            transit.lack = decision.refusal != Refusal::no_instance || to.service == nullptr
                               ? Lack::route
                           : to.service->policy->breaker.on() ? Lack::instance
                                                              : Lack::listed_instance;
            if (!wait_for_return(transit, decision.refusal, now)) {
                refuser_.refuse(transit, decision.refusal, decision.message, now, decision.cause);
            }
            break;
        case Decision::Outcome::connected:
            break;  // only for byte streams
    }
}

bool Forwarder::pass_access(Transit& transit, const Destination& to, const Decision& decision,
                            base::Instant now) {
    // The request has left before its service got a rule, and so has the answer.
    if (transit.trust == Trust::link && !transit.view.in_reply_to.empty() &&
        access_.has_newer_rules(now - std::chrono::minutes(10)) &&
        calls_.log().awaits_plain_answer(transit.view)) {
        return true;
    }
    const Refused why = access_.check(transit, to, decision);
    if (why) {
        refuser_.deny(transit, *why, now);
        if (access_.is_from_former_provider(transit, decision)) {
            calls_.on_offer_removed(transit.view,
                                    envelope::split_address(transit.view.source).machine, now);
        }
    }
    return !why;
}

// The addresses and the job tag may be forged, so an error goes only to the member itself.
bool Forwarder::pass_from_confined(const Connection& from, Transit& transit, bool is_protected,
                                   base::Instant now) {
    if (!parse(transit, now)) {
        return false;
    }
    const Refused why = confinement_.why_not_take(from, transit, is_protected, calls_.farm());
    if (why) {
        if (envelope::split_address(transit.view.source).machine != from.terminal.peer_machine()) {
            transit.view.source = {};
            transit.view.first_entry = 0;
        }
        transit.trust = is_protected ? Trust::tunnel : Trust::link;
        refuser_.deny(transit, *why, now);
    }
    return !why;
}

bool Forwarder::pass_to_confined(Transit& transit, base::Instant now) {
    if (!parse(transit, now)) {
        return false;
    }
    Refused why;
    if (transit.trust == Trust::local) {
        transit.is_protected =
            transit.is_protected || (!transit.dry() && !envelope::is_direct_notice(transit.view));
        why = why_no_hairpin(options_, transit.view, transit.pin);
    } else if (!transit.view.is_answer() && !transit.dry()) {
        why = {
            std::string(transit.pin) + " is confined, so its callers must encrypt from end to end",
            base::cause::confined};
    }
    if (why) {
        refuser_.deny(transit, *why, now);
    }
    return !why;
}

// Sends an envelope to the next router.
void Forwarder::forward(Transit& transit, LinkId to, base::Instant now) {
    if (transit.hops <= 1) {
        refuser_.refuse(transit, Refusal::hop_limit, "the hop limit is used up", now);
        return;
    }
    const MachineEntry* machine =
        table().has_seen_confined() ? table().machine(transit.pin) : nullptr;
    const bool is_to_confined = machine != nullptr && machine->is_confined;
    if (is_to_confined && !pass_to_confined(transit, now)) {
        return;
    }
    Neighbour* next = paths_.for_envelope(transit, to, flow_, now);
    if (next == nullptr && transit.is_protected) {
        next = tunnel_for(transit, now);
        if (next == nullptr) {
            return;
        }
    }
    if (transit.job.is_kept() && next != nullptr) {
        if (transit.job.carriage == Carriage::kept_for_tunnel && next->machine != transit.pin) {
            const base::Result<Neighbour*> tunnel = paths_.open_tunnel(transit.pin, now);
            next = tunnel ? *tunnel : next;
        }
        if (next->is_opening) {
            report_carried_at_ = std::min(report_carried_at_, now + JobHooks::beat_interval);
        }
        if (outbox_.keeps(transit, *next, now)) {
            return;
        }
    }
    const std::size_t length = envelope::least_length + transit.pin.size() + transit.body.size();
    if (next != nullptr && next->max_frame != 0 && length > next->max_frame) {
        refuser_.refuse(transit, Refusal::too_large, "the next router takes no frame that long",
                        now);
        return;
    }
    if (!flow_.empty() && ((next != nullptr && drop_for_stalled(transit, *next, now)) ||
                           keep_if_held(transit, now))) {
        return;
    }
    if (next != nullptr && (!flow_.empty() || next->fair_queue.has_flows())) {
        Paths::check_marker(transit, *next, flow_);
    }
    const std::uint8_t protection = transit.is_protected ? next->protection() : 0;
    const envelope::Header header{.kind = Kind::envelope,
                                  .flags = static_cast<std::uint8_t>(transit.flags | protection),
                                  .hops = static_cast<std::uint8_t>(transit.hops - 1),
                                  .pin = transit.pin};
    const bool is_in_flow =
        transit.sort != Sort::other && next != nullptr && enters_flow(transit, *next);
    const Sending sending = is_in_flow ? send_in_flow(transit, *next, header, now)
                            : next != nullptr && transmitter_.send(*next, header, transit, now)
                                ? Sending::sent
                                : Sending::no_room;
    if (sending == Sending::refused) {
        return;
    }
    if (sending == Sending::no_room) {
        if (next == nullptr || !flow_.held().keep_for_link(transit, *next, now)) {
            refuser_.refuse(transit, Refusal::overloaded, "the queue to the next router is full",
                            now);
        }
        return;
    }
    if (transit.delivery.report_to.is_set()) {
        settle_passed(transit, now);
    }
    if (is_to_confined && transit.trust == Trust::local && !envelope::has_flow_tag(transit.body)) {
        confinement_.on_sent(transit);
    }
    ++counters_.forwarded;
    ++next->forwarded;
    if (transit.origin == Origin::router) {
        passage_.last_transit = now;
    }
    flow_.on_queued(*next, transit, now);
    if (!transit.span.empty()) {
        end_span(calls_.tracer(), transit, "forward", next->machine, now);
    }
    if (transit.traced()) {
        refuser_.report_trace(transit, next->name, "forwarded", now);
    }
}

// Refuses the envelope, and returns nullptr, if there is no tunnel. It never takes an open link instead.
Neighbour* Forwarder::tunnel_for(Transit& transit, base::Instant now) {
    const base::Result<Neighbour*> tunnel = paths_.open_tunnel(transit.pin, now);
    if (tunnel) {
        return *tunnel;
    }
    if (parse(transit, now)) {
        const base::Error& why = tunnel.error();
        why.code == "forbidden" ? refuser_.deny(transit, {why.detail, why.cause.code}, now)
                                : refuser_.refuse(transit, Refusal::no_route, why.detail, now);
    }
    return nullptr;
}

// Keeps or refuses an envelope whose destination is held. Returns false if the destination isn't
// held: then send the envelope.
bool Forwarder::keep_if_held(Transit& transit, base::Instant now) {
    switch (flow_.held().keep(transit, now)) {
        case HeldDestinations::Keeping::not_held:
            return false;
        case HeldDestinations::Keeping::waits:
            break;
        case HeldDestinations::Keeping::no_room:
            refuser_.refuse(transit, Refusal::overloaded,
                            "too many envelopes wait for a held destination", now);
            break;
        case HeldDestinations::Keeping::malformed:
            parse(transit, now);  // refuses it
            break;
    }
    return true;
}

// Sends an envelope to a service or client of this machine, which gets `body`.
[[gnu::always_inline]] inline void Forwarder::deliver(Transit& transit, Connection& to,
                                                      const ServiceEntry* service,
                                                      base::ByteView body, base::Instant now) {
    if (!transit.dry()) {
        if (!flow_.empty() && service != nullptr && drop_for_stalled(transit, to, *service, now)) {
            return;
        }
        const bool has_backlog = service != nullptr && to.forwarding.backlog.is_reported &&
                                 !is_for_no_handler(transit.view);
        const bool is_limited = has_backlog && transit.job.role == JobRole::none;  // else by slots
        const bool has_arrived_in_flow = transit.delivery.report_to.kind == ReportTo::Kind::flow;
        envelope::Header header{.kind = Kind::envelope,
                                .flags = static_cast<std::uint8_t>(transit.flags & ~flag::sampled),
                                .hops = transit.hops,
                                .pin = {}};
        if ((is_limited && !backlogs_.has_room(to, service->name, body.size())) ||
            !to.terminal.admits(envelope::header_size + body.size())) {
            refuser_.refuse(transit, Refusal::overloaded, "the queue to the service is full", now);
            return;
        }
        Outflow* local = nullptr;
        const bool is_followed =
            service != nullptr && Delivery::follows_handler(transit.view, *service);
        const bool needs_local_flow =
            transit.sort == Sort::message ||
            (transit.sort == Sort::request && is_followed && service->policy->reruns > 0);
        if (has_backlog && needs_local_flow && !has_arrived_in_flow && to.forwarding.flows.is_on &&
            !open_local_flow(transit, local, now)) {
            return;
        }
        if (local != nullptr ||
            (has_arrived_in_flow && service != nullptr && !is_for_no_handler(transit.view))) {
            header.flags |= note_in_flow(transit, local, to, *service, now);
        }
        if (!transit.view.in_reply_to.empty()) {
            calls_.log().on_ended(transit.view.destination, transit.view.in_reply_to);
        }
        to.terminal.send_in_order(
            header, body, body.data() == transit.body.data() ? transit.owner : nullptr, now);
        connections_.list_for_write(to);
        to.forwarding.last_envelope = now;
        to.forwarding.open_requests.on_delivered(transit.view);
        flow_.on_queued(to, transit, now);
        if (has_backlog) {
            backlogs_.on_delivered(to, service->name, body.size(), now);
        }
        if (is_limited) {
            flow_.on_backlog_grown(to, service->name, transit, now);
        }
        if (answer_watch_.watches(to.terminal.id())) {
            answer_watch_.on_delivered(transit.view, now);
        }
        if (service != nullptr) {
            to.forwarding.work.on_delivered(transit.view, now);
            if (!flow_.empty() && transit.view.destination.ends_with('*')) {
                flow_.on_event_queued(to, *service, now);
            }
            calls_.on_delivered(*service, transit.view, transit.view.answer_to(),
                                transit.body.size(), now);
        }
        if (!transit.span.empty()) {
            calls_.end_span_at_answer(transit, service, now);
        }
    }
    ++to.forwarding.envelopes_out;
    count_delivered(transit, to.terminal.name(), now);
}

// Only the client gets the new body. Holds and errors go on naming what the sender wrote.
void Forwarder::deliver_to_handler(Transit& transit, Connection& to, const ServiceEntry& service,
                                   base::Instant now) {
    const std::optional<base::Bytes> addressed =
        addressed_to_handler(transit, attachments_, to.terminal.id(), service.name);
    deliver(transit, to, &service, addressed ? base::ByteView(*addressed) : transit.body, now);
}

void Forwarder::conclude_own(Transit& transit, std::string_view taker,
                             const std::optional<NotTaken>& refused, base::Instant now) {
    if (refused) {
        return refuser_.refuse(transit, refused->code, refused->why, now);
    }
    ++counters_.by_router;
    count_delivered(transit, taker, now);
}

[[gnu::always_inline]] inline void Forwarder::count_delivered(Transit& transit, std::string_view to,
                                                              base::Instant now) {
    ++counters_.delivered;
    if (transit.delivery.report_to.is_set()) {
        settle_passed(transit, now);
    }
    const std::uint8_t limit = options_.hop_limit;
    passage_.count_hops(limit, transit.origin == Origin::router ? transit.hops : limit);
    if (!transit.span.empty()) {
        end_span(calls_.tracer(), transit, "deliver", {}, now);
    }
    if (transit.traced()) {
        refuser_.report_trace(transit, to, "delivered", now);
    }
}

}  // namespace jetway::router
