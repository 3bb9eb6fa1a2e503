#include "router/delivery/outflows.h"

#include <algorithm>

#include "envelope/digest.h"
#include "envelope/notice.h"
#include "envelope/packer.h"
#include "router/connections/client_sessions.h"
#include "router/refusals/refuser.h"

namespace jetway::router {

using envelope::Fate;

namespace {

constexpr base::Duration outflow_review_interval = std::chrono::milliseconds(250);
constexpr base::Duration outflow_idle_time = std::chrono::seconds(10);
constexpr base::Duration quick_sweep_interval = std::chrono::seconds(1);
// A probe can wait behind a large message for minutes. So after this silence, another one overtakes it.
constexpr base::Duration outflow_ping_delay = std::chrono::seconds(5);
constexpr base::Duration outflow_failover_delay = std::chrono::seconds(2);
constexpr base::Duration outage_margin = std::chrono::seconds(15);
constexpr base::Duration resend_slice_interval = std::chrono::milliseconds(5);
constexpr std::size_t resend_slice_bytes = std::size_t{256} << 10U;
constexpr unsigned vain_resends_max = 3;
constexpr unsigned forbidden_tries_max = 9;  // they take about 10 s
constexpr std::size_t outflows_max = 131'072;
constexpr FlowNumber flow_length_max = FlowNumber{1} << 31U;
// Beyond this number, the last routers are told which flows they may forget.
constexpr std::size_t quiet_outflows_max = 1'024;
constexpr std::size_t event_burst_min = 256;                     // unsettled copies
constexpr std::string_view probe_destination = "?jetway-probe";  // no program has this capability

ParkedMessage parked_of(const Outflow& flow, const SentMessages::Copy& copy) {
    return {copy.message, copy.owner, copy.body, 0, copy.message.since, true, flow.is_protected};
}

// Gives a request its own copy, with the time that is left.
void shorten_timeout(ParkedMessage& call, base::Instant now) {
    if (call.message.order == 0) {
        call.owner = std::make_shared<base::Bytes>(call.body.begin(), call.body.end());
        call.body = *call.owner;
        envelope::EnvelopeView view;
        envelope::read_envelope(call.body, view);
        envelope::shorten_timeout(*call.owner, view, now - call.message.since);
    }
}

// Its handler may have begun it, and then nobody has heard of it.
bool is_doubtful(const Fate& fate) {
    return fate.kind == Fate::Kind::doubted ||
           (fate.kind == Fate::Kind::failed && fate.error->code == "link-lost" &&
            !fate.error->has_begun && fate.error->cause != base::cause::answer_lost);
}

bool is_held(const Outflow& flow, const HeldDestinations& held) {
    return held.find(flow.machine, envelope::split_address(flow.lane->destination).service) !=
           nullptr;
}

Fate doubt(std::uint64_t first, std::uint64_t end, std::string why, const std::string& at) {
#ifdef JETWAY_WITHOUT_DOUBT  // a test build with this bug: the simulator must find it
    return {first, end - first, Fate::Kind::failed,
            envelope::shared_error({"link-lost", why, at, {}, false, {}, true})};
#endif
    return {first, end - first, Fate::Kind::failed,
            envelope::shared_error({"link-lost", std::move(why), at, {}})};
}

bool is_whole(const StoredLane::Message& one) {
    envelope::EnvelopeView view;
    return one.body != nullptr && envelope::read_envelope(*one.body, view) == nullptr;
}

}  // namespace

// --- New messages

// A busy flow goes on with a router that has taken it over. on_table_changed() cuts it otherwise.
[[gnu::flatten]] Outflow* Outflows::current(std::string_view source, std::string_view destination,
                                            const MachineEntry& machine, bool is_protected,
                                            bool is_message, TerminalId listener) {
    Lane* lane = lanes_.find(source, destination);
    if (lane == nullptr || bytes_ > bytes_max()) {
        return nullptr;
    }
    for (Outflow* flow : is_message ? lane->flows : lane->calls) {
        if (flow->listener == listener && !flow->is_closed && !flow->is_cut &&
            base::is_same_text(flow->machine, machine.name) &&
            (flow->is_protected == is_protected || flow->is_local) &&
            (flow->sent.empty() ? flow->incarnation == machine.incarnation() &&
                                      flow->received + 1 == flow->sent.next() &&
                                      flow->sent.next() < flow_length_max
                                : flow->sent.next() < UINT32_MAX - 2)) {
            return flow;
        }
    }
    return nullptr;
}

Outflow& Outflows::add(Lane& lane, FlowId id, const std::string& machine, bool has_messages,
                       base::Instant now) {
    Outflow& flow = flows_[id];
    flow = {.id = id,
            .lane = &lane,
            .machine = machine,
            .has_messages = has_messages,
            .is_local = machine == of_.options.machine};
    flow.opened_at = flow.used_at = now;
    (has_messages ? lane.flows : lane.calls).push_back(&flow);
    due_ = std::min(due_, now + outflow_idle_time);
    return flow;
}

// The id is all that a receipt must know, so nobody may guess it from other ids.
FlowId Outflows::new_id(const MachineEntry& machine) {
    FlowId id = 0;
    do {
        base::Bytes seed;
        envelope::Packer(seed).number(secret_).number(of_.options.incarnation).number(++opened_);
        id = envelope::first_of_sha256(seed) << 16U |
             static_cast<std::uint16_t>(machine.self ? of_.options.incarnation
                                                     : machine.incarnation());
    } while (flows_.contains(id));
    return id;
}

Outflow* Outflows::open(const Transit& message, const MachineEntry& machine, base::Instant now,
                        TerminalId listener) {
    const envelope::EnvelopeView& view = message.view;
    if (bytes_ > bytes_max()) {
        std::ranges::for_each(
            busy_, [this](FlowId id) { drop_data(flows_.at(id), flows_.at(id).received); });
    }
    for (auto id = busy_.begin(); id != busy_.end() && bytes_ > bytes_max(); ++id) {
        Outflow& flow = flows_.at(*id);
        drop_data(flow, flow.sent.next() - 1);
    }
    const bool is_message = message.sort == Sort::message;
    const auto flow_for = [&](TerminalId one) {
        return current(view.source, view.destination, machine, message.is_protected, is_message,
                       one);
    };
    if (Outflow* own = listener != 0 ? flow_for(listener) : nullptr) {
        return own;
    }
    Outflow* const shared = flow_for(0);
    const bool is_burst = shared != nullptr && shared->sent.size() >= event_burst_min &&
                          flows_.size() < outflows_max / 2 && bytes_ <= bytes_max();
    listener = is_burst ? listener : 0;
    if (Outflow* flow = listener == 0 ? shared : nullptr) {
        // With nothing under way, a message to a departed service is a new call.
        if (!flow->sent.empty() || !flow->had_instance || !is_message ||
            !of_.availability.has_departed(envelope::split_address(view.destination).service)) {
            return flow;
        }
        flow->is_closed = true;
    }
    if (bytes_ > bytes_max() || flows_.size() >= outflows_max) {
        return nullptr;
    }
    Outflow& flow = add(lanes_.find_or_add(view.source, view.destination), new_id(machine),
                        machine.name, is_message, now);
    flow.listener = listener;
    flow.incarnation = machine.incarnation();
    flow.is_protected = message.is_protected;
    const ServiceEntry* service =
        of_.table.service(envelope::split_address(view.destination).service);
    flow.had_instance =
        envelope::split_address(view.destination).machine.empty() ||
        (service != nullptr && std::ranges::any_of(service->offers, [&](const Offer& offer) {
             return offer.up() && &of_.table.machine_at(offer.machine) == &machine;
         }));
    return &flow;
}

std::size_t Outflows::begin_keeping(Outflow& flow, base::Instant now) {
    if (flow.sent.empty()) {
        flow.heard_at = flow.sound_at = flow.used_at = now;
        flow.probes.on_first_message(now);
        busy_.insert(flow.id);
        due_ = std::min(due_, now + outflow_review_interval);
    }
    return flow.sent.bytes();
}

void Outflows::end_keeping(Outflow& flow, std::size_t bytes_before) {
    bytes_ += flow.sent.bytes() - bytes_before;
    if (flow.is_local) {
        flow.received = flow.sent.next() - 1;
    }
    if (bytes_ > of_.options.terminal.held) {
        drop_data(flow, flow.received);
    }
}

void Outflows::drop_data(Outflow& flow, FlowNumber last) {
    for (bool has_dropped = !flow.is_kept; has_dropped && bytes_ > of_.options.terminal.held;) {
        const std::size_t before = flow.sent.bytes();
        has_dropped = flow.sent.drop_oldest_data(last);
        bytes_ -= before - flow.sent.bytes();
    }
}

[[gnu::flatten]] void Outflows::keep(Outflow& flow, const KeptMessage& message, base::ByteView head,
                                     base::ByteView rest, base::Instant now) {
    const std::size_t before = begin_keeping(flow, now);
    flow.sent.add(message, head, rest);
    end_keeping(flow, before);
}

void Outflows::keep_shared(Outflow& flow, const KeptMessage& message,
                           std::shared_ptr<base::Bytes> owner, std::size_t body_size,
                           base::Instant now) {
    const std::size_t before = begin_keeping(flow, now);
    flow.sent.add_shared(message, std::move(owner), body_size);
    end_keeping(flow, before);
}

// --- The flows of the keeper

Outflow& Outflows::open_kept(FlowId id, std::string_view source, std::string_view destination,
                             const MachineEntry& machine, base::Instant now) {
    Outflow& flow = add(lanes_.find_or_add(source, destination), id, machine.name, true, now);
    flow.incarnation = machine.incarnation();
    flow.is_local = false;
    flow.is_kept = true;
    return flow;
}

void Outflows::send_kept(Outflow& flow, FlowNumber number, const KeptMessage& message,
                         base::ByteView body, base::Instant now) {
    const FlowNumber expected = flow.sent.next();
    if (number > expected) {
        flow.sent.skip_to(number);
    }
    const envelope::FlowTag tag = next_tag(flow, message.flags);
    keep(flow, message, {}, body, now);
    if (flow.is_resumed) {
        flow.is_closed = false;  // the next receipt says it again
        flow.copied_to = number;
        return flow.probes.hurry(now);
    }
    if (number > expected) {
        send_probe(flow, expected, {.skipped = number - expected}, now);
    }
    ++of_.counters.originated;
    send_tagged(flow, tag, body, message.hops, now);
}

void Outflows::end_kept(Outflow& flow, bool is_last, base::Instant now) {
    if (is_last && of_.availability.is_reachable(flow.machine)) {
        send_probe(flow, 0, {.is_last = true}, now);
    }
    const FlowId id = flow.id;
    bytes_ -= flow.sent.bytes();
    std::erase(flow.lane->flows, &flow);
    lanes_.erase_if_unused(*flow.lane);
    busy_.erase(id);
    flows_.erase(id);
}

// --- Fates

void Outflows::settle(Outflow& flow, const Fate& fate, base::Instant now) {
    const std::size_t before = flow.sent.bytes();
    std::vector<ParkedMessage> taken;
    Fate run = flow.is_kept ? fate : Fate{};  // of messages whose reports have consecutive numbers
    run.count = 0;
    ReportTo report_to;
    const auto report_run = [&] {
        if (run.count > 0) {
            listener_.on_settled(flow, report_to, run, nullptr, now);
        }
    };
    flow.sent.settle(fate.first, fate.end(), [&](const SentMessages::Copy& copy) {
        const ReportTo& to = copy.message.report_to;
        if (fate.kind != Fate::Kind::handled && !flow.is_kept) {
            taken.push_back(parked_of(flow, copy));
        } else if (run.count > 0 && to.kind == report_to.kind && to.party == report_to.party &&
                   to.number == report_to.number + run.count) {
            ++run.count;
        } else if (to.is_set()) {
            report_run();
            report_to = to;
            run.count = 1;
        }
    });
    report_run();
    bytes_ -= before - flow.sent.bytes();
    flow.used_at = now;
    if (taken.empty()) {
        return;
    }
    const bool is_release = fate.kind == Fate::Kind::released;
    Fate one{.kind = fate.has_error() ? fate.kind : Fate::Kind::failed, .error = fate.error};
    if (!fate.has_error()) {
        one.error = envelope::shared_error(
            {.code = is_release ? "no-instance" : "link-lost",
             .message = !is_release ? "its service has ended, and may have begun it"
                        : flow.has_messages
                            ? "its instance has ended, and its copy had no room here (limits.held)"
                            : "its instance has ended",
             .at = is_release ? of_.options.machine : flow.machine,
             .destination = {},
             .is_not_run = is_release});
    }
    // Another machine may have an instance that takes the request.
    const bool is_turned_down = !flow.has_messages && fate.kind == Fate::Kind::refused &&
                                one.error->is_not_run && one.error->code == "no-instance";
    for (ParkedMessage& parked : taken) {
        parked.since = now;
        if (is_over(parked, now)) {
            listener_.on_settled(flow, parked.message.report_to, {}, nullptr, now);
            continue;
        }
        const std::optional<Transit> message =
            parked.owner != nullptr ? std::optional(transit_of(parked)) : std::nullopt;
        if (message && is_doubtful(fate) && parked.message.reruns < reruns_of(*message)) {
            ++parked.message.reruns;
            parked.message.flags |= envelope::flag::possible_duplicate;
            released_.push_back(std::move(parked));
            continue;
        }
        if (message && (is_release || is_turned_down)) {
            released_.push_back(std::move(parked));
            continue;
        }
        Fate own = one;
        if (parked.message.reruns > 0 ||
            (parked.message.flags & envelope::flag::possible_duplicate) != 0) {
            envelope::ErrorFields error = *one.error;
            Refuser::admit_copy(error);
            own.error = envelope::shared_error(std::move(error));
        }
        listener_.on_settled(flow, parked.message.report_to, own, message ? &*message : nullptr,
                             now);
    }
    if (is_turned_down) {
        put_back_released(flow, {flow.machine, fate.error, true}, now);
    }
}

// True for a request whose caller has its answer, has cancelled it, or waits no longer.
bool Outflows::is_over(const ParkedMessage& call, base::Instant now) const {
    envelope::EnvelopeView view;
    if (call.message.order != 0 || envelope::read_envelope(call.body, view) != nullptr) {
        return false;
    }
    return (view.timeout_at != 0 &&
            now >= call.message.since + std::chrono::milliseconds(view.timeout_ms)) ||
           (!view.id.empty() && of_.requests.has_ended(view.answer_to(), view.id));
}

std::uint32_t Outflows::reruns_of(const Transit& message) const {
#ifdef JETWAY_WITHOUT_ONCE  // a test build with this bug: the simulator must find it
    return 1;
#endif
    if (message.sort == Sort::event || !message.view.stream.empty()) {
        return 0;
    }
    const Destination to = of_.destinations.resolve(message.view.destination, &message.view);
    return of_.availability.reruns_of(to.service != nullptr ? to.service->name
                                                            : to.address.service);
}

// Returns false unless messages go back to their lane.
bool Outflows::put_back_released(const Outflow& flow, const Release& release, base::Instant now) {
    std::vector<ParkedMessage> all = std::exchange(released_, {});
    if (flow.has_messages && !all.empty()) {
        of_.counters.released += all.size();
        lanes_.put_back(*flow.lane, std::move(all), now);
        return true;
    }
    for (ParkedMessage& parked : all) {
        ++of_.counters.returned;
        shorten_timeout(parked, now);
        Transit call = transit_of(parked);
        of_.outlet.bind_released(call, release, now);
    }
    return false;
}

// Settles messages whose fate is unknown: they fail, or run again with `reruns`.
void Outflows::fail(Outflow& flow, std::uint64_t first, std::uint64_t end, std::string why,
                    base::Instant now) {
    if (first < end) {
        Fate fate = doubt(first, end, std::move(why), of_.options.machine);
        fate.kind = flow.is_kept ? Fate::Kind::doubted : fate.kind;
        settle(flow, fate, now);
    }
    if (put_back_released(flow, {flow.machine, {}}, now)) {
        flow.lane->patient_until = now + Availability::worker_timeout;
    }
}

void Outflows::cut(Outflow& flow, base::Instant now) {
    flow.is_cut = true;
    if (flow.has_messages && flow.blocks()) {
        lanes_.stop(*flow.lane, now);
    }
}

void Outflows::close(Outflow& flow, const envelope::Receipt& receipt, base::Instant now) {
    Lane& lane = *flow.lane;
    const bool was_closed = std::exchange(flow.is_closed, true);
    const bool had_doubt = std::exchange(flow.is_in_doubt, receipt.is_in_doubt);
    flow.resend_from = 0;
    flow.received = receipt.received;
    for (const Fate& fate : receipt.fates) {
        settle(flow, fate, now);
    }
    const bool has_releases = !released_.empty();
    settle(flow, {flow.received + 1U, UINT32_MAX, Fate::Kind::released, receipt.closed}, now);
    if (!flow.has_messages || flow.is_kept) {
        put_back_released(flow, {flow.machine, receipt.closed, false, receipt.is_awaited}, now);
        return;
    }
    if (receipt.closed->code ==
        "forbidden") {  // they wait for that machine's new rules, but not for ever
        std::erase_if(released_, [&](ParkedMessage& one) {
            if (++one.message.releases > forbidden_tries_max) {
                ++of_.counters.returned;
                of_.outlet.refuser().refuse_for(transit_of(one), *receipt.closed, now);
            }
            return one.message.releases > forbidden_tries_max;
        });
    }
    if (flow.is_in_doubt && !had_doubt) {
        lanes_.stop(lane, now);
    }
    lanes_.hurry(now);
    if (!put_back_released(flow, {}, now) && !(had_doubt && !flow.is_in_doubt)) {
        return;
    }
    // A flow that has delivered nothing doesn't prolong the wait.
    if (has_releases || had_doubt || (!was_closed && flow.received > 0)) {
        lane.patient_until = now + Availability::worker_timeout;
    } else if (flow.had_instance || receipt.is_awaited) {
        lane.patient_until = std::min(lane.patient_until, now + Availability::restart_timeout);
    }
    if (has_releases &&
        now < flow.recalled_at + ServiceLags::lifetime) {  // the machine may keep some
        return;
    }
    lane.on_closed(flow.machine,
                   has_releases ? envelope::shared_error(
                                      {"no-instance", "its instance has ended", flow.machine, {}})
                   : was_closed ? lane.why_closed
                                : receipt.closed,
                   now);
}

// Nobody can say how far the flow has got.
void Outflows::abandon(Outflow& flow, const std::string& why, base::Instant now) {
    flow.is_closed = flow.is_abandoned = true;
    flow.resend_from = 0;
    fail(flow, 1, flow.received + 1U, why + ". It had arrived there, and may have run", now);
    fail(flow, flow.received + 1U, UINT32_MAX, why + ". It may have arrived", now);
    lanes_.hurry(now);
}

// A router has dropped a message that it had passed to nobody. If that router is this one or the next,
// and this one has made no copy, then none exists. No later message of the flow can pass the gap.
void Outflows::on_bounce(Outflow& flow, const envelope::Receipt& bounce, base::Instant now) {
    for (const Fate& fate : bounce.fates) {
        if (fate.kind == Fate::Kind::refused && fate.first > flow.received && fate.count == 1) {
            envelope::ErrorFields error = *fate.error;
            error.is_not_run = false;
            if (fate.first <= flow.copied_to) {
                Refuser::admit_copy(error);
            }
            settle(flow, {fate.first, 1, fate.kind, envelope::shared_error(std::move(error))}, now);
            if (flow.is_kept) {  // its later messages must not pass the gap
                flow.is_closed = flow.is_abandoned = true;
                flow.resend_from = 0;
                fail(flow, fate.first, UINT32_MAX, fate.error->message, now);
            }
        }
        const FlowNumber first =
            flow.sent.first_from(static_cast<FlowNumber>(std::clamp<std::uint64_t>(
                fate.first, std::max(flow.copied_to, flow.received) + 1U, UINT32_MAX)));
        if (fate.kind != Fate::Kind::released || flow.is_closed ||
            first >= std::min<std::uint64_t>(fate.end(), flow.sent.next()) ||
            bounce.hops + 1 < flow.sent.at(first).message.hops) {
            continue;
        }
        const envelope::SharedError why = envelope::shared_error(
            {"no-route", "the machine can't be reached", of_.options.machine, {}});
        settle(flow, {first, UINT32_MAX, Fate::Kind::released}, now);
        cut(flow, now);
        if (Lane& lane = *flow.lane; put_back_released(flow, {flow.machine, why}, now)) {
            lane.patient_until = std::min(lane.patient_until, now + Availability::restart_timeout);
            lane.on_closed(flow.machine, why, now);
        }
    }
}

// Decider knows which instances the policy allows, and prefers those that keep up.
void Outflows::on_lag(Outflow& flow, const envelope::Receipt& receipt, base::Instant now) {
    flow.has_lag = receipt.machine_lag != Lag::none;
    const FlowNumber first = flow.sent.first_with_data();
    const ParkedMessage oldest =
        first < flow.sent.next() ? parked_of(flow, flow.sent.at(first)) : ParkedMessage{};
    std::optional<Transit> message =
        oldest.owner != nullptr ? std::optional(transit_of(oldest)) : std::nullopt;
    const Destination to =
        of_.destinations.resolve(flow.lane->destination, message ? &message->view : nullptr);
    if (to.service == nullptr) {
        return;
    }
    if (!flow.is_local) {
        to.service->lags.set(flow.machine, receipt.machine_lag, now);
    }
    const bool keeps_order =
        !to.address.machine.empty() || to.service->policy->kind == services::Policy::Kind::sticky;
    if (!message || !flow.has_messages || receipt.lag <= (keeps_order ? Lag::behind : Lag::none) ||
        now < flow.recalled_at + outflow_review_interval) {
        return;
    }
    const Decision other = of_.outlet.choose(*message, nullptr, now);
    if (!other.leads_on() || !other.machine->is_sound() ||
        (other.machine->name == flow.machine ? receipt.machine_lag
                                             : to.service->lags.of(other.machine->name, now)) >=
            std::min(receipt.lag, Lag::stuck)) {
        return;
    }
#ifdef JETWAY_WITHOUT_RECALL  // a test build with this bug: the simulator must find it
    return;
#endif
    flow.recalled_at = now;
    flow.is_local ? listener_.recall_local(flow.id, first, now)
                  : send_probe(flow, 0, {.recall_from = first}, now);
}

// A router that knows nothing of a flow may never have seen it, or may have forgotten it.
bool Outflows::is_forgotten(const Outflow& flow, const envelope::Receipt& receipt,
                            base::Instant now) const {
    const base::Duration age = now - flow.opened_at;
    if (receipt.received > 0 || flow.is_local) {
        return false;
    }
    return receipt.memory_ms
               ? std::cmp_greater_equal(age / std::chrono::milliseconds(1), *receipt.memory_ms)
               : receipt.gap == flow.round && age >= Availability::flow_outage;
}

void Outflows::on_receipt(const envelope::Receipt& receipt, std::string_view machine, Trust trust,
                          base::Instant now) {
    const auto found = flows_.find(receipt.flow);
    if (found == flows_.end()) {
        return;
    }
    Outflow& flow = found->second;
    const bool is_from_its_end = machine == flow.machine;
    if (flow.is_resumed && receipt.received >= flow.sent.next()) {  // the rest is not added yet
        envelope::Receipt part = receipt;
        part.received = flow.sent.next() - 1;
        part.gap.reset();
        return on_receipt(part, machine, trust, now);
    }
    if ((((flow.is_protected && !flow.was_plain) || flow.is_local) &&
         (trust == Trust::link || (!is_from_its_end && trust != Trust::local))) ||
        (!receipt.is_bounce && (!is_from_its_end || receipt.received >= flow.sent.next()))) {
        return;
    }
    if (receipt.is_bounce) {
        return on_bounce(flow, receipt, now);
    }
    flow.heard_at = now;
    flow.probes.on_receipt(receipt.fates.size());
    const bool is_outdated = receipt.received < flow.received && !receipt.is_restored;
    const bool has_gap = receipt.gap == flow.round && !flow.is_closed && !is_outdated;
    if (receipt.is_unknown || is_forgotten(flow, receipt, now)) {
        return abandon(flow,
                       "the router of " + flow.machine +
                           (receipt.is_unknown ? " has restarted" : " has forgotten it"),
                       now);
    }
    if (flow.has_lag || receipt.lag != Lag::none || receipt.machine_lag != Lag::none) {
        on_lag(flow, receipt, now);
    }
    if (receipt.closed != nullptr) {
        return close(flow, receipt, now);
    }
    if (flow.has_messages &&
        (receipt.received > flow.received || (flow.is_local && !receipt.fates.empty()))) {
        flow.had_instance = true;
        if (flow.lane->parked.empty() || !flow.lane->lacks_instance) {
            flow.lane->patient_until = base::never;
            flow.lane->closes = 0;
        }
    }
#ifdef JETWAY_WITHOUT_RECEIPTS  // a test build with this bug: the simulator must find it
    if (has_gap) {
        settle(flow, {1, flow.sent.next()}, now);
    }
#endif
    flow.received = has_gap ? receipt.received : std::max(flow.received, receipt.received);
    for (const Fate& fate : receipt.fates) {
        settle(flow, fate, now);
    }
    put_back_released(flow, {flow.machine, {}}, now);
    if (has_gap) {
        go_back(flow, now);
    }
}

void Outflows::on_copied(const envelope::FlowTag& tag) {
    if (const auto found = flows_.find(tag.flow); found != flows_.end()) {
        found->second.copied_to = std::max(found->second.copied_to, tag.number);
    }
}

// The router of a machine has only what a program restores, unless it has taken over from the last one.
void Outflows::on_table_changed(base::Instant now) {
    for (const FlowId id : busy_) {
        Outflow& flow = flows_.at(id);
        const MachineEntry* machine = of_.table.machine(flow.machine);
        if (machine == nullptr || !machine->is_sound()) {
            due_ = flow.has_messages ? due_ : now;
        } else if (machine->catalog != nullptr && !flow.is_local &&
                   flow.incarnation != machine->incarnation()) {
            if (machine->catalog->continues != flow.incarnation) {
                cut(flow, now);
            }
            flow.incarnation = machine->incarnation();
            flow.heard_at = now;
            flow.probes.hurry(now);
        }
    }
}

void Outflows::on_new_rules(base::Instant now) {
    for (const FlowId id : busy_) {
        if (Outflow& flow = flows_.at(id); flow.has_unreceived()) {
            cut(flow, now);
        }
    }
}

// --- Repair

void Outflows::go_back(Outflow& flow, base::Instant now) {
    const FlowNumber missing = flow.received + 1;
    flow.vain_resends = std::exchange(flow.gap_at, missing) == missing ? flow.vain_resends + 1 : 0;
    if (flow.vain_resends >= vain_resends_max && !flow.is_kept) {
        fail(flow, missing, missing + 1U, "it was lost on its way again and again", now);
    }
    flow.round = static_cast<std::uint8_t>((flow.round + 1) % envelope::FlowTag::rounds);
    flow.resend_from = missing;
    flow.resend_at = now + outflow_review_interval * std::min(flow.vain_resends, vain_resends_max);
    busy_.insert(flow.id);
    due_ = std::min(due_, flow.resend_at);
    if (flow.has_messages) {
        lanes_.stop(*flow.lane, now);
    } else {
        flow.is_cut = true;
    }
}

void Outflows::send_tagged(const Outflow& flow, const envelope::FlowTag& tag, base::ByteView body,
                           std::uint8_t hops, base::Instant now) {
    auto tagged = std::make_shared<base::Bytes>();
    tagged->reserve(envelope::FlowTag::size_max + body.size());
    base::append(*tagged, envelope::FlowPrefix(tag, body).bytes());
    base::append(*tagged, body);
    // As a relayed one, it keeps its pin.
    Transit transit{.origin = Origin::router, .hops = hops, .pin = flow.machine, .arrived = now};
    transit.is_protected = flow.is_protected;
    transit.hold.has_had_room = true;
    transit.set_body(tagged);
    of_.outlet.send_tagged(transit, now);
}

void Outflows::send_probe(const Outflow& flow, FlowNumber number, envelope::Probe probe,
                          base::Instant now) {
    const envelope::ErrorFields error{
        std::string(envelope::notice::probe), {}, {}, flow.lane->destination};
    base::Bytes data;
    probe.settled = flow.is_kept ? 0 : flow.sent.first_from(1) - 1;
    envelope::append_probe(data, probe);
    const std::string own_address = envelope::make_address("router", flow.machine);
    const envelope::EnvelopeFields fields{
        .source = flow.lane->source,
        .destination = number != 0 ? probe_destination : std::string_view(own_address),
        .error = &error,
        .data = data};
    base::Bytes body;
    envelope::append_envelope(body, fields);
    ++of_.counters.originated;
    send_tagged(flow, {flow.id, number, flow.round}, body, UINT8_MAX, now);
}

void Outflows::resend(Outflow& flow, base::Instant now) {
    const MachineEntry* machine = of_.table.machine(flow.machine);
    if (machine == nullptr || !machine->reachable()) {
        return;
    }
    const Decision way{Decision::Outcome::forwarded, 0, machine->next, machine};
    const HeldDestinations& held = of_.outlet.backpressure().held();
    flow.resend_from = std::max(flow.resend_from, flow.received + 1);
    for (std::size_t bytes = 0; flow.resend_from < flow.sent.next();) {
        const FlowNumber number = flow.sent.first_from(flow.resend_from);
        if (number > flow.resend_from) {
            if (is_held(flow, held) && held.keeps_for(flow.machine)) {  // it would overtake them
                break;
            }
            send_probe(flow, flow.resend_from, {.skipped = number - flow.resend_from}, now);
            flow.resend_from = number;
            continue;
        }
        const SentMessages::Copy copy = flow.sent.at(number);
        if (copy.owner == nullptr) {
            fail(flow, number, number + 1U, "it was lost, and its copy had no room (limits.held)",
                 now);
            continue;
        }
        ParkedMessage parked = parked_of(flow, copy);
        if (is_over(parked, now)) {
            settle(flow, {number}, now);
            continue;
        }
        if (bytes >= resend_slice_bytes || !of_.outlet.has_room(transit_of(parked), way)) {
            break;
        }
        bytes += parked.body.size();
        ++flow.resend_from;
        ++of_.counters.returned;
        ++of_.counters.resent;
        envelope::FlowTag tag = next_tag(flow, parked.message.flags);
        tag.number = number;
        flow.copied_to = std::max(flow.copied_to, number);
        shorten_timeout(parked, now);
        send_tagged(flow, tag, parked.body, parked.message.hops, now);
    }
    if (flow.resend_from >= flow.sent.next()) {
        flow.resend_from = 0;
        flow.probes.on_resent(now);
        lanes_.hurry(now);
    } else {
        due_ = std::min(due_, now + resend_slice_interval);
    }
}

void Outflows::probe_if_stalled(Outflow& flow, base::Instant now) {
    const bool awaits_arrival = flow.has_unreceived();
    const ProbeTimer::Reason reason =
        flow.probes.take_due(flow.sent.first_from(1), flow.received, awaits_arrival, now);
    if (reason == ProbeTimer::Reason::none) {
        return;
    }
    const bool is_due = reason == ProbeTimer::Reason::stall;
    const bool can_queue = is_due && awaits_arrival && flow.resend_from == 0 &&
                           !is_held(flow, of_.outlet.backpressure().held());
    if (can_queue) {
        send_probe(flow, flow.sent.next(), {.wants_history = true}, now);
    }
    if (!can_queue || now - flow.heard_at >= outflow_ping_delay) {
        send_probe(flow, 0, {.wants_history = is_due}, now);
    }
}

// Messages that have reruns left don't wait for a machine that is away, if another one can take them.
void Outflows::rerun_elsewhere(Outflow& flow, FlowNumber first, base::Instant now) {
    for (FlowNumber n = flow.sent.first_from(first); n < flow.sent.next();
         n = flow.sent.first_from(n + 1)) {
        const ParkedMessage parked = parked_of(flow, flow.sent.at(n));
        if (parked.owner == nullptr) {
            continue;
        }
        Transit message = transit_of(parked);
        const std::uint32_t reruns = reruns_of(message);
        const Decision other =
            reruns > 0 ? of_.outlet.choose(message, of_.table.machine(flow.machine), now)
                       : Decision{};
        if (!other.bound || !other.machine->is_sound()) {
            break;
        }
        if (parked.message.reruns < reruns) {
            flow.is_cut = true;
            settle(flow, {n, 1, Fate::Kind::doubted}, now);
        }
    }
    put_back_released(flow, {flow.machine, {}}, now);
}

void Outflows::review(Outflow& flow, base::Instant now) {
    const MachineEntry* machine = of_.table.machine(flow.machine);
    const bool is_sound = machine != nullptr && machine->is_sound();
    if (is_sound && now - flow.sound_at > 2 * outflow_review_interval) {  // so a probe is due
        flow.heard_at = now;
        flow.probes.hurry(now);
    }
    flow.sound_at = is_sound ? now : flow.sound_at;
    if (flow.is_kept) {
        return is_sound ? probe_if_stalled(flow, now) : void();
    }
    ParkedMessage oldest;
    while (!flow.sent.empty()) {
        const FlowNumber number = flow.sent.first_from(1);
        oldest = parked_of(flow, flow.sent.at(number));
        if (now - oldest.since < outflow_review_interval || !is_over(oldest, now)) {
            break;
        }
        settle(flow, {number}, now);
    }
    if (flow.sent.empty()) {
        return;
    }
    const base::Duration loss_timeout = of_.availability.loss_timeout(nullptr);
    // Routes need some time after an outage. An event has no timeout, and its sender is told sooner.
    const base::Duration patience =
        !is_sound && (flow.has_messages || transit_of(oldest).view.timeout_at != 0)
            ? of_.availability.flow_outage_of(flow.lane->destination) + outage_margin
            : loss_timeout;
    const Waiter waiter{.kind = Waiter::Kind::running_job,
                        .since = is_sound ? flow.heard_at : flow.sound_at,
                        .timeout = patience};
    const base::Duration away = now - flow.sound_at;
    if (of_.availability.of({{}, flow.machine}, waiter, now).is_gone()) {
        abandon(flow,
                of_.availability.machines().explain(
                    is_sound ? "the router of " + flow.machine + " doesn't answer"
                             : "its machine is away",
                    flow.machine, now),
                now);
    } else if (is_sound) {
        probe_if_stalled(flow, now);
    } else if (!flow.has_messages || away >= outflow_failover_delay) {
        rerun_elsewhere(flow, flow.has_messages && away < loss_timeout ? flow.received + 1 : 1,
                        now);
    }
}

void Outflows::forget_idle(base::Duration idle_for, base::Instant now) {
    swept_at_ = now;
    const bool are_many = flows_.size() > quiet_outflows_max;
    std::erase_if(flows_, [&](const auto& one) {
        const Outflow& flow = one.second;
        const bool was_vain = flow.is_closed && flow.received == 0;
        if (flow.is_kept || busy_.contains(flow.id) ||
            (!was_vain && now - flow.used_at < idle_for)) {
            return false;
        }
        if (flow.is_local) {
            listener_.forget_local(flow.id);
        } else if (of_.availability.is_reachable(flow.machine) &&
                   (are_many || of_.availability.flow_outage_of(flow.lane->destination) >
                                    Availability::flow_outage)) {
            send_probe(flow, 0, {.is_last = true}, now);
        }
        std::erase(flow.has_messages ? flow.lane->flows : flow.lane->calls, &flow);
        lanes_.erase_if_unused(*flow.lane);
        return true;
    });
}

void Outflows::turn(base::Instant now) {
    due_ = base::never;
    const bool is_review_due = now >= reviewed_at_ + outflow_review_interval;
    reviewed_at_ = is_review_due ? now : reviewed_at_;
    bool has_closed = false;
    for (auto next = busy_.begin(); next != busy_.end();) {
        const auto id = next++;
        Outflow& flow = flows_.at(*id);
        if ((is_review_due || !flow.has_messages) && !flow.is_local && !flow.sent.empty()) {
            review(flow, now);
        }
        if (flow.resend_from != 0 && flow.sent.empty()) {  // the next message begins a new flow
            flow.resend_from = 0;
            flow.is_closed = true;
        } else if (flow.resend_from != 0 && now >= flow.resend_at) {
            resend(flow, now);
        } else if (flow.resend_from != 0) {
            due_ = std::min(due_, flow.resend_at);
        }
        if (flow.sent.empty() && flow.resend_from == 0) {
            has_closed = has_closed || flow.is_closed;
            busy_.erase(id);
        }
    }
    const bool is_crowded = flows_.size() > outflows_max / 4;
    if (now >= swept_at_ + (has_closed || is_crowded ? quick_sweep_interval : outflow_idle_time)) {
        forget_idle(is_crowded ? base::Duration{} : outflow_idle_time, now);
    }
    due_ = std::min({due_, busy_.empty() ? base::never : reviewed_at_ + outflow_review_interval,
                     flows_.empty() ? base::never : swept_at_ + outflow_idle_time});
}

bool Outflows::has_messages_under_way() const {
    return std::ranges::any_of(busy_, [this](FlowId id) {
        const Outflow& flow = flows_.at(id);
        return flow.has_unreceived() && of_.availability.is_reachable(flow.machine);
    });
}

std::size_t Outflows::unsettled() const {
    std::size_t count = 0;
    for (const FlowId id : busy_) {
        count += flows_.at(id).has_messages ? flows_.at(id).sent.size() : 0;
    }
    return count;
}

// --- A restart of this router

void Outflows::fail_unsent(const envelope::FlowTag& tag, const Filter& is_wanted,
                           base::Instant now) {
    const auto found = flows_.find(tag.flow);
    if (found == flows_.end()) {
        return;
    }
    Outflow& flow = found->second;
    if (tag.number > flow.received && tag.number < flow.sent.next() &&
        flow.sent.first_from(tag.number) == tag.number &&
        is_wanted(flow.lane->source, flow.sent.at(tag.number).message)) {
        fail(flow, tag.number, tag.number + 1U,
             "this router stopped before the next one had it (shutdown_grace)", now);
    }
}

std::vector<StoredLane> Outflows::store(base::Instant now) {
    const auto copy_of = [](const std::shared_ptr<base::Bytes>& owner, base::ByteView body) {
        return owner != nullptr ? std::make_shared<base::Bytes>(body.begin(), body.end()) : nullptr;
    };
    const auto store_flows = [&](const std::vector<Outflow*>& flows) {
        std::vector<StoredLane::Flow> stored;
        for (const Outflow* flow : flows) {
            const SentMessages& sent = flow->sent;
            if (sent.empty() && flow->is_local) {
                listener_.forget_local(flow->id);
            }
            if (sent.empty() || flow->is_kept) {
                continue;
            }
            stored.push_back({flow->id, flow->machine, flow->incarnation, flow->is_protected,
                              flow->is_closed, sent.next(), flow->received, flow->round});
            stored.back().is_cut = flow->is_cut;
            for (FlowNumber n = sent.first_from(1); n < sent.next(); n = sent.first_from(n + 1)) {
                if (ParkedMessage one = parked_of(*flow, sent.at(n)); !is_over(one, now)) {
                    one.message.since -= now - base::Instant{};
                    stored.back().messages.push_back(
                        {one.message, n, copy_of(one.owner, one.body)});
                }
            }
        }
        return stored;
    };
    std::vector<StoredLane> all;
    lanes_.for_each([&](Lane& lane) {
        StoredLane stored{
            lane.source, lane.destination, store_flows(lane.flows), {}, store_flows(lane.calls)};
        for (const ParkedMessage& parked : lanes_.take_parked(lane, now)) {
            ++of_.counters.handed_over;
            stored.parked.push_back(
                {parked.message, 0, copy_of(parked.owner, parked.body), parked.is_protected});
        }
        if (!stored.flows.empty() || !stored.parked.empty() || !stored.calls.empty()) {
            all.push_back(std::move(stored));
        }
    });
    return all;
}

void Outflows::restore_flow(Lane& lane, const StoredLane::Flow& stored, bool has_messages,
                            base::Duration age, base::Instant now) {
    if (flows_.contains(stored.id)) {
        return;
    }
    Outflow& flow = add(lane, stored.id, stored.machine, has_messages, now);
    for (const StoredLane::Message& message : stored.messages) {
        KeptMessage kept = message.kept;
        kept.since += now - age - base::Instant{};
        flow.opened_at = stored.received > 0 ? now - std::chrono::hours(48)
                                             : std::min(flow.opened_at, kept.since);
        flow.sent.skip_to(message.number);
        const bool has_data = is_whole(message);
        keep_shared(flow, kept, has_data ? message.body : nullptr,
                    has_data ? message.body->size() : 0, now);
    }
    flow.sent.skip_to(stored.next);
    flow.incarnation = stored.incarnation;
    flow.is_protected = stored.is_protected;
    flow.is_closed = stored.is_closed;
    flow.is_cut = stored.is_cut;
    flow.had_instance = true;
    flow.received = stored.received;
    flow.copied_to = stored.next - 1;
    flow.round = static_cast<std::uint8_t>((stored.round + 1) % envelope::FlowTag::rounds);
    flow.sound_at = now - ProbeTimer::first_delay;  // so it is probed when it has a route
    if (flow.is_local && age >= ClientSessions::lifetime) {
        abandon(flow, "this router was away for too long", now);
    }
}

void Outflows::restore(const std::vector<StoredLane>& lanes, base::Duration age,
                       base::Instant now) {
    for (const StoredLane& stored : lanes) {
        Lane& lane = lanes_.find_or_add(stored.source, stored.destination);
        std::vector<ParkedMessage> parked;
        for (const StoredLane::Message& one : stored.parked) {
            if (is_whole(one)) {
                parked.push_back({one.kept, one.body, *one.body, 0, now, false, one.is_protected});
            }
        }
        lanes_.put_back(lane, std::move(parked), now);
        lane.patient_until = now + Availability::restart_timeout;
        for (const StoredLane::Flow& one : stored.flows) {
            restore_flow(lane, one, true, age, now);
        }
        for (const StoredLane::Flow& one : stored.calls) {
            if (age < ClientSessions::lifetime) {  // or else their callers are gone
                restore_flow(lane, one, false, age, now);
            }
        }
    }
}

}  // namespace jetway::router
