#include "router/delivery/delivery.h"

#include "envelope/notice.h"
#include "router/connections/client_sessions.h"
#include "router/refusals/refuser.h"

namespace jetway::router {

using envelope::Fate;

std::uint64_t StoredDelivery::unreceived() const {
    std::uint64_t count = 0;
    for (const StoredLane& lane : lanes) {
        count += lane.parked.size();
        for (const StoredLane::Flow& flow : lane.flows) {
            count += static_cast<std::uint64_t>(std::ranges::count_if(
                flow.messages, [&](const auto& one) { return one.number > flow.received; }));
        }
    }
    return count;
}

// --- Fates

// A program that is away may come back and hear of the failure, but it may also have crashed.
bool Delivery::is_orphan(const ReportTo& to, const Transit* message) const {
    if (to.kind == ReportTo::Kind::sender) {
        return of_.connections.find_client(to.party) == nullptr;
    }
    return !to.is_set() && message != nullptr && message->sort == Sort::message &&
           message->view.source.starts_with(envelope::client_prefix) &&
           !lanes_.has_living_sender(message->view.source, {});
}

void Delivery::confirm(const ReportTo& to, Fate fate, base::Instant now) {
    fate.first = to.number;
    reports_.add(to.party, fate, now);
    reports_.hurry(to.party, now);
}

void Delivery::settle(const ReportTo& to, Fate fate, base::Instant now, const Transit* message) {
    using enum ReportTo::Kind;
    fate.first = to.number;
    if (fate.has_error() && keeper_ != nullptr && is_orphan(to, message)) {
        keeper_->on_orphan(message, *fate.error, now);
    }
    if (to.kind == hairpin || to.kind == answer) {
        fate = envelope::as_fate_of_hairpin(std::move(fate));
    }
    if (to.kind == part && fate.has_error() && fate.error->is_not_run) {  // other parts may have
        envelope::ErrorFields error = *fate.error;
        error.is_not_run = false;
        fate.error = envelope::shared_error(std::move(error));
    }
    if (to.is_of_split_call()) {
        settle(split_.end_part(to, fate.has_error()), fate, now, message);
    } else if (to.kind == ReportTo::Kind::keeper) {
        keeper_->on_fate(to, fate);
    } else if (to.kind == outcome) {
        on_outcome_(to.party, fate, now);
    } else if (to.kind == sender && reports_.knows(to.party)) {
        reports_.add(to.party, fate, now);
    } else if (to.kind == sender && fate.has_error()) {  // only the log is left to tell
        const std::string client = std::string(envelope::client_prefix) + std::to_string(to.party);
        of_.outlet.refuser().record().log().note(
            *fate.error, to.party != 0 ? envelope::make_address(client, of_.options.machine) : "",
            {}, now);
    } else if (to.kind == flow || to.kind == hairpin) {
        inflows_.settle(to.party, fate, now);
    }
}

ReportTo Delivery::split(const ReportTo& whole, std::size_t parts) {
    if (Inflow* flow = whole.kind == ReportTo::Kind::flow ? inflows_.find(whole.party) : nullptr) {
        flow->is_deciding = false;
    }
    return split_.split(whole, parts);
}

// Error envelopes go where they would go without a flow.
void Delivery::on_settled(const Outflow& flow, const ReportTo& report_to, const Fate& reported,
                          const Transit* message, base::Instant now) {
    if (!reported.has_error() || flow.is_kept) {
        return settle(report_to, reported, now);
    }
    const Lane& lane = *flow.lane;
    const ReportTo listener = split_.listener_of(report_to);
    Fate fate = reported;
    envelope::ErrorFields error = *fate.error;
    error.destination = Refuser::address_of_copy(lane.destination, flow.machine);
    fate.error = envelope::shared_error(std::move(error));
    // The sender gets the handler's error now, unless the handler's answer brings it.
    const bool is_raised = fate.kind == Fate::Kind::raised;
    const bool is_end = listener.kind == ReportTo::Kind::sender || !listener.is_set();
    const bool is_untold = message == nullptr
                               ? listener.kind == ReportTo::Kind::sender
                               : is_end && !message->view.is_answer() &&
                                     !(wants_answer(message->view) &&
                                       message->view.answer_to() == message->view.source);
    if (is_raised && is_untold) {
        fate.kind = Fate::Kind::failed;
    }
    settle(report_to, fate, now, message);
    if (fate.kind < Fate::Kind::failed || (report_to.stays_with_instance() && !is_end)) {
        return;
    }
    const bool is_sender_told = listener.kind == ReportTo::Kind::sender;
    of_.counters.failed += flow.has_messages ? 1 : 0;
    if (!is_raised && fate.kind != Fate::Kind::refused && fate.error->code == "link-lost") {
        discards_.count_lost(lane.source, *fate.error, fate.error->at == flow.machine, now);
    }
    if ((fate.kind == Fate::Kind::refused || !flow.has_messages) && !is_raised &&
        message != nullptr) {
        Transit refused = *message;
        refused.pin = flow.machine;
        of_.outlet.refuser().send_error(refused, *fate.error, is_sender_told, now);
    } else if (!is_sender_told && (message == nullptr || message->view.error.empty())) {
        discards_.notify(lane.source, fate.error->destination, *fate.error, now);
    }
}

std::uint8_t Delivery::on_delivering_here(const Outflow& flow, Connection& client,
                                          const std::string& service, bool wants_answer,
                                          base::Instant now) {
    Inflow& end = inflows_.local_flow(flow.id, flow.lane->source, now);
    end.next = flow.sent.next();
    return inflows_.on_delivering(end, client, service, wants_answer, now);
}

bool Delivery::absorbs(const Transit& transit, Refusal refusal, std::string_view why,
                       base::Instant now) {
    const std::optional<envelope::TaggedBody> tagged =
        transit.origin != Origin::service ? envelope::read_flow_tag(transit.body) : std::nullopt;
    if (!tagged) {
        return false;
    }
    if (refusal == Refusal::no_route || refusal == Refusal::link_lost) {
        give_back(transit);
    } else if (!Refuser::is_passing(refusal, transit.view) &&
               envelope::probed_address(transit.view).empty()) {
        const envelope::SharedError error = envelope::shared_error(
            {std::string(refusal_code(refusal)), std::string(why), of_.options.machine,
             std::string(transit.view.destination.substr(0, envelope::max_address))});
        envelope::Receipt bounce{.flow = tagged->tag.flow, .is_bounce = true};
        bounce.fates = {{tagged->tag.number, 1, Fate::Kind::refused, error}};
        send_notice(transit.view.source, bounce, transit.trust == Trust::tunnel, transit.from, now);
    }
    return true;
}

void Delivery::give_back(const Transit& transit) {
    if (transit.is_possible_duplicate() || !envelope::probed_address(transit.view).empty()) {
        return;
    }
    const envelope::FlowTag tag = envelope::read_flow_tag(transit.body)->tag;
    const Fate fate{tag.number, 1, Fate::Kind::released};
    auto& [source, bounce] = given_back_[tag.flow];
    source = transit.view.source;
    if (bounce.fates.empty()) {
        bounce = {.flow = tag.flow, .is_bounce = true, .fates = {fate}, .hops = transit.hops};
    } else if (bounce.hops == transit.hops) {
        bounce.fates.back().extend(fate);
    }
}

void Delivery::send_given_back(base::Instant now) {
    for (const auto& [id, one] : std::exchange(given_back_, {})) {
        send_notice(one.first, one.second, false, 0, now);
    }
}

Delivery::Told Delivery::on_refused(const Transit& message, Refusal refusal,
                                    const envelope::ErrorFields& error, base::Instant now) {
    const ReportTo& to = message.delivery.report_to;
    const envelope::Address service{envelope::split_address(message.view.destination).service,
                                    of_.options.machine};
    // A breaker or a rule refuses only this message, unless it would then be overtaken elsewhere.
    const bool is_final = of_.availability.has_instance(service) &&
                          (message.sort != Sort::message ||
                           !of_.table.service(service.service)->is_on_several_machines());
    const bool is_absent = refusal == Refusal::no_instance || refusal == Refusal::no_route;
    // The keeper sends a refused message again, so none of its later ones may overtake that.
    if (to.kind == ReportTo::Kind::flow &&
        (is_from_keeper(message.view.source)
             ? is_absent || refusal == Refusal::overloaded || refusal == Refusal::forbidden
             : is_absent && !is_final)) {
        inflows_.refuse_rest(to.party, error, of_.availability.is_returning(service, now), now);
        return Told::not_yet;
    }
    of_.counters.failed += message.sort == Sort::message && to.kind != ReportTo::Kind::flow ? 1 : 0;
    // The farm sends the error of a job itself.
    const bool gets_envelope =
        message.job.role != JobRole::none && Refuser::goes_to_sender(message.view, refusal);
    const ReportTo listener = split_.listener_of(to);
    envelope::ErrorFields told = error;
    told.is_not_run =
        error.is_not_run || (to.kind == ReportTo::Kind::flow && !message.is_possible_duplicate());
    settle(to,
           {.kind = gets_envelope ? Fate::Kind::raised : Fate::Kind::refused,
            .error = envelope::shared_error(std::move(told))},
           now, &message);
    // A whole backlog can fail at once, and these errors wait for their turn.
    if (listener.kind != ReportTo::Kind::sender && message.delivery.was_released &&
        message.sort == Sort::message && message.view.id.empty() && message.view.error.empty()) {
        discards_.notify(message.view.source, message.view.destination, error, now);
        return Told::everybody;
    }
    return listener.kind == ReportTo::Kind::flow     ? Told::everybody
           : listener.kind == ReportTo::Kind::sender ? Told::sender
                                                     : Told::nobody;
}

// A misspelt name gets no such advice.
void Delivery::suggest_wait(const Transit& call, envelope::ErrorFields& error) const {
    constexpr std::string_view advice = ". With the option `wait`, calls wait for the service";
    const std::string_view service = envelope::split_address(call.view.destination).service;
    if (call.trust == Trust::local && !call.dry() && !call.view.destination.ends_with('*') &&
        of_.availability.has_departed(service) &&
        of_.availability.wait_of(service) == base::Duration{}) {
        // The state of a machine stays at the end.
        const std::size_t state =
            error.message.ends_with(')') ? error.message.rfind(" (") : std::string::npos;
        error.message.insert(std::min(state, error.message.size()), advice);
    }
}

// --- Receipts

void Delivery::send_notice(std::string_view source, const envelope::Receipt& receipt,
                           bool is_protected, TerminalId came_from, base::Instant now) {
    const std::string_view machine = envelope::split_address(source).machine;
    if (!envelope::valid_name(machine)) {
        return;
    }
    const std::string destination = envelope::make_address("router", machine);
    const envelope::ErrorFields code{std::string(envelope::notice::receipt), {}, {}, {}};
    base::Bytes data;
    envelope::append_receipt(data, receipt);
    const envelope::EnvelopeFields fields{.destination = destination, .error = &code, .data = data};
    // A terminal's `announce` rule can hide a machine whose messages still come over that link.
    const Connection* link = of_.connections.find(came_from);
    if (link != nullptr && link->neighbour != 0 && !is_protected &&
        !of_.availability.is_reachable(machine)) {
        of_.outlet.originate_over(link->neighbour, fields, now);
    } else {
        of_.outlet.originate(fields, 0, now, is_protected);
    }
}

void Delivery::send_receipt(const Inflow& flow, const envelope::Receipt& receipt,
                            base::Instant now) {
    if (flow.is_local) {
        outflows_.on_receipt(receipt, of_.options.machine, Trust::local, now);
    } else {
        send_notice(flow.source, receipt, flow.is_protected, flow.came_from, now);
    }
}

// A bounce from this router itself comes while Outflows sends, so it waits for the turn.
bool Delivery::on_receipt(const Transit& notice, base::Instant now) {
    std::optional<envelope::Receipt> receipt = envelope::read_receipt(notice.view.data);
    if (receipt && notice.trust == Trust::local) {
        own_bounces_.push_back(std::move(*receipt));
    } else if (receipt) {
        outflows_.on_receipt(*receipt, envelope::split_address(notice.view.source).machine,
                             notice.trust, now);
    }
    return receipt.has_value();
}

// --- Programs

void Delivery::on_progress(const Connection& client, const envelope::Progress& progress,
                           base::Instant now) {
    reports_.on_confirmed(client.client_number, progress.reports_read);
    inflows_.on_progress(client, progress, now);
    inflows_.receipts().send_local(now);
}

void Delivery::count_losses(const std::vector<FlowReceivers::Loss>& losses, base::Instant now) {
    for (const FlowReceivers::Loss& loss : losses) {
        discards_.count_ended(loss.service, loss.failed, loss.released, now);
    }
}

void Delivery::on_ended(const Connection& client, bool has_said_goodbye, base::Instant kept_until,
                        base::Instant now) {
    reports_.on_ended(client.client_number, kept_until);
    if (kept_until != base::Instant::min()) {
        reports_expire_at_ = std::min(reports_expire_at_, kept_until);
    }
    // A router that stops says the same goodbye, and its program goes on with what it has.
    count_losses(inflows_.receivers().on_ended(client, has_said_goodbye && !is_stopped_, now), now);
    inflows_.receipts().send_local(now);
}

// --- The turn

// A sender must know that its messages are handled when it hears that their service has ended.
void Delivery::on_table_changed(base::Instant now) {
    outflows_.on_table_changed(now);
    lanes_.hurry(now);
    inflows_.receipts().hurry(now);
}

void Delivery::turn(base::Instant now) {
    send_given_back(now);
    for (const envelope::Receipt& bounce : std::exchange(own_bounces_, {})) {
        outflows_.on_receipt(bounce, of_.options.machine, Trust::local, now);
    }
    if (now >= inflows_.next_review()) {
        count_losses(inflows_.review(now), now);
    }
    if (now >= inflows_.lags().next_review()) {
        inflows_.lags().review(now);
    }
    if (now >= inflows_.receipts().next_deadline()) {
        inflows_.receipts().send_all(now);
    }
    if (now >= outflows_.next_deadline() && !is_stopped_) {
        outflows_.turn(now);
    }
    if (now >= lanes_.next_deadline() && !is_stopped_) {
        lanes_.turn(now);
    }
    if (now >= reports_.next_deadline()) {
        reports_.write(now);
    }
    if (now >= reports_expire_at_) {
        reports_expire_at_ = reports_.expire(now);
    }
    planned_ = next_deadline();
}

// --- A restart of this router

// A living sender without flows would hear nothing if no other router followed.
void Delivery::stop(base::Instant now) {
    inflows_.receipts().send_all(now);
    lanes_.refuse_if(
        [this](const ParkedMessage& parked) {
            return lanes_.has_living_sender(transit_of(parked).view.source, parked.message);
        },
        now);
    is_stopped_ = true;
}

// Only the parts that a flow has outlast this router.
void Delivery::fail_parts_left_behind(const std::vector<StoredLane>& lanes, base::Instant now) {
    std::map<std::uint64_t, SplitCalls::Call> missing = split_.calls;
    const auto count = [&missing](const std::vector<StoredLane::Message>& messages) {
        for (const StoredLane::Message& one : messages) {
            if (one.kept.report_to.is_of_split_call()) {
                --missing[one.kept.report_to.party].open;
            }
        }
    };
    for (const StoredLane& lane : lanes) {
        count(lane.parked);
        for (const auto* flows : {&lane.flows, &lane.calls}) {
            std::ranges::for_each(*flows, count, &StoredLane::Flow::messages);
        }
    }
    const envelope::SharedError error = envelope::shared_error(
        {"link-lost", "its router stopped while it was under way", of_.options.machine, {}});
    for (const auto& [id, call] : missing) {
        if (call.open != 0) {
            settle({id, 0, ReportTo::Kind::part}, {.kind = Fate::Kind::failed, .error = error},
                   now);
        }
    }
}

StoredDelivery Delivery::store(base::Instant now) {
    for (const envelope::FlowTag& tag : of_.outlet.take_unacknowledged()) {
        outflows_.fail_unsent(tag, std::bind_front(&Lanes::has_living_sender, &lanes_), now);
    }
    inflows_.receipts().send_all(now);
    std::vector<StoredLane> lanes = outflows_.store(now);
    fail_parts_left_behind(lanes, now);
    inflows_.receipts().send_all(now);
    StoredDelivery stored{std::move(lanes),     {},    reports_.store(now), order_,
                          inflows_.forgotten(), split_};
    for (auto& [service, used_at] : stored.forgotten) {
        used_at -= now - base::Instant{};
    }
    for (const auto& [id, flow] : inflows_.all()) {
        stored.inflows.push_back(flow);
    }
    discards_.flush(now);
    return stored;
}

void Delivery::restore(StoredDelivery stored, std::uint64_t incarnation, base::Duration age,
                       base::Instant now) {
    const bool is_recent = age < ClientSessions::lifetime;
    if (!is_recent) {
        inflows_.restore_kept(std::exchange(stored.inflows, {}), now);
    }
    if (stored.order == 0 || age >= std::chrono::hours(1)) {
        return;
    }
    order_ = stored.order;
    if (is_recent) {
        split_ = std::move(stored.split);
        reports_expire_at_ = now + ClientSessions::lifetime - age;
        for (auto& [client, reports] : stored.reports) {
            reports_.restore(client, std::move(reports), reports_expire_at_);
        }
        inflows_.restore(std::move(stored.inflows), incarnation, now);
        for (const auto& [service, used_at] : stored.forgotten) {
            inflows_.forgotten()[service] = used_at + (now - age - base::Instant{});
        }
    }
    // Other programs may get the numbers of the former senders.
    const auto forget_senders = [&](std::vector<StoredLane::Message>& messages) {
        for (StoredLane::Message& one : messages) {
            one.kept.report_to = is_recent ? one.kept.report_to : ReportTo{};
        }
    };
    for (StoredLane& lane : stored.lanes) {
        forget_senders(lane.parked);
        for (StoredLane::Flow& flow : lane.flows) {
            forget_senders(flow.messages);
        }
    }
    outflows_.restore(stored.lanes, age, now);
}

}  // namespace jetway::router
