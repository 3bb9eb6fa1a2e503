#include "router/delivery/outflows.h"

#include <algorithm>

#include "envelope/digest.h"
#include "envelope/notice.h"
#include "envelope/packer.h"
#include "router/forwarding/refuser.h"

namespace jetway::router {

using envelope::Fate;

namespace {

constexpr base::Duration outflow_review_interval = std::chrono::milliseconds(250);
constexpr base::Duration outflow_idle_time = std::chrono::seconds(10);
constexpr base::Duration quick_sweep_interval = std::chrono::seconds(1);
// A probe can wait behind a large message for minutes. So after this silence, another one overtakes it.
constexpr base::Duration outflow_ping_delay = std::chrono::seconds(5);
constexpr base::Duration outflow_failover_delay = std::chrono::seconds(2);
constexpr base::Duration first_retry_delay = std::chrono::milliseconds(100);
constexpr unsigned retry_doublings_max = 4;
constexpr base::Duration resend_slice_interval = std::chrono::milliseconds(5);
constexpr std::size_t resend_slice_bytes = std::size_t{256} << 10U;
constexpr unsigned vain_resends_max = 3;
constexpr std::size_t outflows_max = 131'072;
constexpr FlowNumber flow_length_max = FlowNumber{1} << 31U;
// A capability overtakes no envelope of its sender, and no program has this one.
constexpr std::string_view probe_destination = "?jetway-probe";

}  // namespace

// --- New messages

// A busy flow goes on with the next router of its machine, which restores or closes it.
Outflow* Outflows::current(std::string_view source, std::string_view destination,
                           const MachineEntry& machine, bool is_protected) {
    Lane* lane = lanes_.find(source, destination);
    if (lane == nullptr || bytes_ > bytes_max()) {
        return nullptr;
    }
    for (Outflow* flow : lane->flows) {
        if (!flow->is_closed && base::is_same_text(flow->machine, machine.name) &&
            (flow->is_protected == is_protected || flow->is_local) &&
            (flow->sent.empty()
                 ? flow->incarnation == machine.incarnation() && flow->sent.next() < flow_length_max
                 : flow->sent.next() < UINT32_MAX - 2)) {
            return flow;
        }
    }
    return nullptr;
}

Outflow& Outflows::add(Lane& lane, FlowId id, const std::string& machine, base::Instant now) {
    Outflow& flow = flows_[id];
    flow = {.id = id, .lane = &lane, .machine = machine, .is_local = machine == options_.machine};
    flow.used_at = now;
    lane.flows.push_back(&flow);
    due_ = std::min(due_, now + outflow_idle_time);
    return flow;
}

Outflow* Outflows::open(const Transit& message, const MachineEntry& machine, base::Instant now) {
    const envelope::EnvelopeView& view = message.view;
    if (bytes_ > bytes_max()) {
        std::ranges::for_each(
            busy_, [this](FlowId id) { drop_data(flows_.at(id), flows_.at(id).received); });
    }
    for (auto id = busy_.begin(); id != busy_.end() && bytes_ > bytes_max(); ++id) {
        Outflow& flow = flows_.at(*id);
        drop_data(flow, flow.sent.next() - 1);
    }
    if (Outflow* flow = current(view.source, view.destination, machine, message.is_protected)) {
        // With nothing under way, a message to a departed service is a new call.
        if (!flow->sent.empty() || !flow->had_instance ||
            !availability_.has_departed(envelope::split_address(view.destination).service)) {
            return flow;
        }
        flow->is_closed = true;
    }
    if (bytes_ > bytes_max() || flows_.size() >= outflows_max) {
        return nullptr;
    }
    // The id is all that a receipt must know, so nobody may guess it from other ids.
    FlowId id = 0;
    do {
        base::Bytes seed;
        envelope::Packer(seed).number(secret_).number(options_.incarnation).number(++opened_);
        id =
            envelope::first_of_sha256(seed) << 16U |
            static_cast<std::uint16_t>(machine.self ? options_.incarnation : machine.incarnation());
    } while (flows_.contains(id));
    Outflow& flow = add(lanes_.find_or_add(view.source, view.destination), id, machine.name, now);
    flow.incarnation = machine.incarnation();
    flow.is_protected = message.is_protected;
    const ServiceEntry* service = table_.service(envelope::split_address(view.destination).service);
    flow.had_instance =
        message.reroutable() ||
        (service != nullptr && std::ranges::any_of(service->offers, [&](const Offer& offer) {
             return offer.up() && &table_.machine_at(offer.machine) == &machine;
         }));
    return &flow;
}

void Outflows::begin_keeping(Outflow& flow, base::Instant now) {
    flow.heard_at = flow.sound_at = flow.reachable_at = flow.used_at = now;
    flow.probes.on_first_message(now);
    busy_.insert(flow.id);
    due_ = std::min(due_, now + outflow_review_interval);
}

void Outflows::end_keeping(Outflow& flow, std::size_t bytes_before) {
    bytes_ += flow.sent.bytes() - bytes_before;
    if (flow.is_local) {
        flow.received = flow.sent.next() - 1;
    }
    if (bytes_ > options_.terminal.held) {
        drop_data(flow, flow.received);
    }
}

void Outflows::drop_data(Outflow& flow, FlowNumber last) {
    for (bool has_dropped = true; has_dropped && bytes_ > options_.terminal.held;) {
        const std::size_t before = flow.sent.bytes();
        has_dropped = flow.sent.drop_oldest_data(last);
        bytes_ -= before - flow.sent.bytes();
    }
}

void Outflows::keep(Outflow& flow, const KeptMessage& message, base::ByteView head,
                    base::ByteView rest, base::Instant now) {
    if (flow.sent.empty()) {
        begin_keeping(flow, now);
    }
    const std::size_t before = flow.sent.bytes();
    flow.sent.add(message, head, rest);
    end_keeping(flow, before);
}

void Outflows::keep_shared(Outflow& flow, const KeptMessage& message,
                           std::shared_ptr<base::Bytes> owner, std::size_t body_size,
                           base::Instant now) {
    if (flow.sent.empty()) {
        begin_keeping(flow, now);
    }
    const std::size_t before = flow.sent.bytes();
    flow.sent.add_shared(message, std::move(owner), body_size);
    end_keeping(flow, before);
}

// --- Fates

void Outflows::settle(Outflow& flow, const Fate& fate, base::Instant now) {
    const std::size_t before = flow.sent.bytes();
    std::vector<ParkedMessage> taken;
    Fate run{.count = 0};  // of handled messages whose reports have consecutive numbers
    ReportTo report_to;
    const auto report_run = [&] {
        if (run.count > 0) {
            listener_.on_settled(flow, report_to, run, nullptr, now);
        }
    };
    flow.sent.settle(fate.first, fate.end(), [&](const SentMessages::Copy& copy) {
        const ReportTo& to = copy.message.report_to;
        if (fate.kind != Fate::Kind::handled) {
            taken.push_back({copy.message, copy.owner, copy.body, 0, now, true, flow.is_protected});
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
    const bool is_release = !fate.has_error();
    Fate one{.kind = is_release ? Fate::Kind::failed : fate.kind, .error = fate.error};
    if (is_release) {
        one.error = envelope::shared_error(
            {.code = fate.kind == Fate::Kind::released ? "no-instance" : "link-lost",
             .message = "its instance has ended, and its copy had no room here (limits.held)",
             .at = options_.machine,
             .destination = {},
             .is_not_run = fate.kind == Fate::Kind::released});
    }
    for (ParkedMessage& parked : taken) {
        parked.message.flags |=
            fate.kind == Fate::Kind::doubted ? envelope::flag::possible_duplicate : std::uint8_t{0};
        if (is_release && parked.owner != nullptr) {
            released_.push_back(std::move(parked));
            continue;
        }
        Fate own = one;
        if ((parked.message.flags & envelope::flag::possible_duplicate) != 0) {
            envelope::ErrorFields error = *one.error;
            Refuser::admit_copy(error);
            error.is_not_run = false;
            own.error = envelope::shared_error(std::move(error));
        }
        const std::optional<Transit> message =
            parked.owner != nullptr ? std::optional(transit_of(parked)) : std::nullopt;
        listener_.on_settled(flow, parked.message.report_to, own, message ? &*message : nullptr,
                             now);
    }
}

// Returns false if nothing was released.
bool Outflows::put_back_released(const Outflow& flow, base::Instant now) {
    if (released_.empty()) {
        return false;
    }
    counters_.released += released_.size();
    lanes_.put_back(*flow.lane, std::exchange(released_, {}), now);
    return true;
}

void Outflows::fail(Outflow& flow, std::uint64_t first, std::uint64_t end, std::string why,
                    base::Instant now) {
    if (first < end) {
        settle(flow,
               {first, end - first, Fate::Kind::failed,
                envelope::shared_error({"link-lost", std::move(why), options_.machine, {}})},
               now);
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
    settle(flow, {flow.received + 1U, UINT32_MAX, Fate::Kind::released}, now);
    if (flow.is_in_doubt && !had_doubt) {
        lanes_.stop(lane, now);
    }
    lanes_.hurry(now);
    if (!put_back_released(flow, now) && !(had_doubt && !flow.is_in_doubt)) {
        return;
    }
    // A flow that has delivered nothing doesn't prolong the wait.
    if (has_releases || had_doubt || (!was_closed && flow.received > 0)) {
        lane.patient_until = now + Availability::worker_timeout;
    } else if (flow.had_instance || receipt.is_awaited) {
        lane.patient_until = std::min(lane.patient_until, now + Availability::restart_timeout);
    }
    lane.closed_by = flow.machine;
    if (has_releases || !was_closed) {
        lane.why_closed = has_releases
                              ? envelope::shared_error(
                                    {"no-instance", "its instance has ended", flow.machine, {}})
                              : receipt.closed;
    }
    lane.retry_at = now + first_retry_delay * (1U << std::min(lane.closes++, retry_doublings_max));
}

// Nobody can say how far the flow has got.
void Outflows::abandon(Outflow& flow, bool fails_received, const std::string& why,
                       base::Instant now) {
    Lane& lane = *flow.lane;
    const bool had_unreceived = flow.has_unreceived();
    flow.is_closed = true;
    flow.resend_from = 0;
    if (fails_received) {
        fail(flow, 1, flow.received + 1U, why + ". It had arrived there, and may have run", now);
    }
    settle(flow, {flow.received + 1U, UINT32_MAX, Fate::Kind::doubted}, now);
    put_back_released(flow, now);
    lanes_.hurry(now);
    if (had_unreceived) {
        lane.why_closed = envelope::shared_error(
            {"link-lost", why + ". It may have arrived", options_.machine, {}});
    }
}

void Outflows::on_receipt(const envelope::Receipt& receipt, std::string_view machine, Trust trust,
                          base::Instant now) {
    const auto found = flows_.find(receipt.flow);
    if (found == flows_.end()) {
        return;
    }
    Outflow& flow = found->second;
    const bool is_from_its_end = machine == flow.machine;
    if (((flow.is_protected || flow.is_local) &&
         (trust == Trust::link || (!is_from_its_end && trust != Trust::local))) ||
        (!receipt.is_bounce && (!is_from_its_end || receipt.received >= flow.sent.next()))) {
        return;
    }
    if (receipt.is_bounce) {
        for (const Fate& fate : receipt.fates) {
            if (fate.kind == Fate::Kind::refused && fate.first > flow.received && fate.count == 1) {
                settle(flow, fate, now);
            }
        }
        return;
    }
    flow.heard_at = now;
    flow.probes.on_receipt(receipt.fates.size());
    const bool has_gap = receipt.gap == flow.round && !flow.is_closed;
    const bool has_lost_memory = receipt.received < flow.received && !receipt.is_restored &&
                                 (has_gap || receipt.closed != nullptr);
    if (receipt.is_unknown || has_lost_memory) {
        const bool had_unreceived = flow.has_unreceived();
        abandon(flow, true, "the router of " + flow.machine + " has restarted", now);
        if (had_unreceived) {
            flow.lane->patient_until = now + Availability::worker_timeout;
        }
        return;
    }
    if (receipt.closed != nullptr) {
        return close(flow, receipt, now);
    }
    if (receipt.received > flow.received || (flow.is_local && !receipt.fates.empty())) {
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
    put_back_released(flow, now);
    if (has_gap) {
        go_back(flow, now);
    }
}

// --- Repair

void Outflows::go_back(Outflow& flow, base::Instant now) {
    const FlowNumber missing = flow.received + 1;
    flow.vain_resends = std::exchange(flow.gap_at, missing) == missing ? flow.vain_resends + 1 : 0;
    if (flow.vain_resends >= vain_resends_max) {
        fail(flow, missing, missing + 1U, "it was lost on its way again and again", now);
    }
    flow.round = static_cast<std::uint8_t>((flow.round + 1) % envelope::FlowTag::rounds);
    flow.resend_from = missing;
    flow.resend_at = now + outflow_review_interval * std::min(flow.vain_resends, vain_resends_max);
    busy_.insert(flow.id);
    due_ = std::min(due_, flow.resend_at);
    lanes_.stop(*flow.lane, now);
}

void Outflows::send_tagged(const Outflow& flow, const envelope::FlowTag& tag, base::ByteView body,
                           std::uint8_t hops, base::Instant now) {
    auto tagged = std::make_shared<base::Bytes>();
    tagged->reserve(envelope::FlowTag::size_max + body.size());
    base::append(*tagged, envelope::FlowPrefix(tag, body).bytes());
    base::append(*tagged, body);
    Transit transit;
    transit.origin = Origin::router;  // so it keeps its pin
    transit.hops = hops;
    transit.pin = flow.machine;
    transit.arrived = now;
    transit.is_protected = flow.is_protected;
    transit.flow.has_had_room = true;
    transit.set_body(tagged);
    outlet_.send_tagged(transit, now);
}

void Outflows::send_probe(Outflow& flow, FlowNumber number, envelope::Probe probe,
                          base::Instant now) {
    const envelope::ErrorFields error{
        std::string(envelope::notice::probe), {}, {}, flow.lane->destination};
    base::Bytes data;
    probe.settled = flow.sent.first_from(1) - 1;
    envelope::append_probe(data, probe);
    const std::string own_address = envelope::make_address("router", flow.machine);
    envelope::EnvelopeFields fields;
    fields.source = flow.lane->source;
    fields.destination = number != 0 ? probe_destination : std::string_view(own_address);
    fields.error = &error;
    fields.data = data;
    base::Bytes body;
    envelope::append_envelope(body, fields);
    ++counters_.originated;
    send_tagged(flow, {flow.id, number, flow.round}, body, UINT8_MAX, now);
}

void Outflows::resend(Outflow& flow, base::Instant now) {
    const MachineEntry* machine = table_.machine(flow.machine);
    const bool is_held =
        outlet_.flow().held().find(
            flow.machine, envelope::split_address(flow.lane->destination).service) != nullptr;
    Decision way{.outcome = Decision::Outcome::forwarded, .machine = machine, .message = {}};
    if (machine == nullptr || !machine->reachable()) {
        return;
    }
    way.link = machine->next;
    flow.resend_from = std::max(flow.resend_from, flow.received + 1);
    for (std::size_t bytes = 0; flow.resend_from < flow.sent.next();) {
        const FlowNumber number = flow.sent.first_from(flow.resend_from);
        if (number > flow.resend_from) {
            if (is_held &&
                outlet_.flow().held().keeps_for(flow.machine)) {  // it would overtake them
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
        const ParkedMessage parked{copy.message, copy.owner, copy.body};
        if (bytes >= resend_slice_bytes || !outlet_.has_room(transit_of(parked), way)) {
            break;
        }
        bytes += parked.body.size();
        ++flow.resend_from;
        ++counters_.returned;
        ++counters_.resent;
        envelope::FlowTag tag = next_tag(flow, parked.message.flags);
        tag.number = number;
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
    const bool can_queue =
        is_due && awaits_arrival && flow.resend_from == 0 &&
        outlet_.flow().held().find(
            flow.machine, envelope::split_address(flow.lane->destination).service) == nullptr;
    if (can_queue) {
        send_probe(flow, flow.sent.next(), {.wants_history = true}, now);
    }
    if (!can_queue || now - flow.heard_at >= outflow_ping_delay) {
        send_probe(flow, 0, {.wants_history = is_due}, now);
    }
}

bool Outflows::has_other_instance(const Outflow& flow, base::Instant now) {
    const SentMessages::Copy copy = flow.sent.at(flow.sent.first_from(flow.received + 1));
    if (copy.owner == nullptr) {
        return false;
    }
    const ParkedMessage parked{copy.message, copy.owner, copy.body};
    Transit message = transit_of(parked);
    const Decision decision = outlet_.choose(message, table_.machine(flow.machine), now);
    return decision.bound &&
           (decision.outcome == Decision::Outcome::delivered ||
            (decision.outcome == Decision::Outcome::forwarded && decision.machine->is_sound()));
}

void Outflows::review(Outflow& flow, base::Instant now) {
    const MachineEntry* machine = table_.machine(flow.machine);
    const bool is_reachable = machine != nullptr && machine->reachable();
    const bool is_sound = is_reachable && machine->is_sound();
    const bool is_back = is_sound && (now - flow.sound_at > 2 * outflow_review_interval ||
                                      std::exchange(flow.incarnation, machine->incarnation()) !=
                                          machine->incarnation());
    if (is_back) {  // so the next probe is due
        flow.heard_at = now;
        flow.probes.hurry(now);
    }
    flow.sound_at = is_sound ? now : flow.sound_at;
    flow.reachable_at = is_reachable ? now : flow.reachable_at;
    const std::string why = availability_.machines().explain(
        is_sound ? "the router of " + flow.machine + " doesn't answer" : "its machine is away",
        flow.machine, now);
    const Waiter waiter{.kind = Waiter::Kind::running_job,
                        .since = is_sound ? flow.heard_at : flow.sound_at,
                        .timeout = availability_.loss_timeout(nullptr)};
    if (availability_.of({{}, flow.machine}, waiter, now).is_gone()) {
        // Its receipts may have no way back, and then every repetition would run.
        if (is_sound && flow.has_unreceived() && !has_other_instance(flow, now)) {
            fail(flow, flow.received + 1U, UINT32_MAX, why + ". It may have arrived", now);
        }
        return abandon(flow, true, why, now);
    }
    if (!is_sound && flow.has_unreceived() &&
        ((now - flow.sound_at >= outflow_failover_delay && has_other_instance(flow, now)) ||
         (now - flow.reachable_at >= Availability::restart_timeout &&
          availability_
              .of(envelope::split_address(flow.lane->destination), {.since = flow.reachable_at},
                  now)
              .is_gone()))) {
        abandon(flow, false, why, now);
    }
    if (is_sound && !flow.sent.empty()) {
        probe_if_stalled(flow, now);
    }
}

void Outflows::forget_idle(base::Duration idle_for, base::Instant now) {
    swept_at_ = now;
    std::erase_if(flows_, [&](const auto& one) {
        const Outflow& flow = one.second;
        const bool was_vain = flow.is_closed && flow.received == 0;
        if (busy_.contains(flow.id) || (!was_vain && now - flow.used_at < idle_for)) {
            return false;
        }
        listener_.on_forgotten(flow);
        std::erase(flow.lane->flows, &flow);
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
        if (is_review_due && !flow.is_local && !flow.sent.empty()) {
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
        return flow.has_unreceived() && availability_.is_reachable(flow.machine);
    });
}

std::size_t Outflows::unsettled() const {
    std::size_t count = 0;
    for (const FlowId id : busy_) {
        count += flows_.at(id).sent.size();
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
    std::vector<StoredLane> all;
    lanes_.for_each([&](Lane& lane) {
        StoredLane stored{lane.source, lane.destination};
        for (const Outflow* flow : lane.flows) {
            const SentMessages& sent = flow->sent;
            if (sent.empty()) {
                listener_.on_forgotten(*flow);
                continue;
            }
            stored.flows.push_back({flow->id, flow->machine, flow->incarnation, flow->is_protected,
                                    flow->is_closed, sent.next(), flow->received, flow->round});
            for (FlowNumber n = sent.first_from(1); n < sent.next(); n = sent.first_from(n + 1)) {
                const SentMessages::Copy copy = sent.at(n);
                stored.flows.back().messages.push_back(
                    {copy.message, n, copy_of(copy.owner, copy.body)});
            }
        }
        for (const ParkedMessage& parked : lanes_.take_parked(lane, now)) {
            ++counters_.handed_over;
            stored.parked.push_back(
                {parked.message, 0, copy_of(parked.owner, parked.body), parked.is_protected});
        }
        if (!stored.flows.empty() || !stored.parked.empty()) {
            all.push_back(std::move(stored));
        }
    });
    return all;
}

void Outflows::restore(const std::vector<StoredLane>& lanes, bool is_recent, base::Instant now) {
    const auto is_whole = [](const StoredLane::Message& one) {
        envelope::EnvelopeView view;
        return one.body != nullptr && envelope::read_envelope(*one.body, view) == nullptr;
    };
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
            if (flows_.contains(one.id)) {
                continue;
            }
            Outflow& flow = add(lane, one.id, one.machine, now);
            for (const StoredLane::Message& message : one.messages) {
                flow.sent.skip_to(message.number);
                const bool has_data = is_whole(message);
                keep_shared(flow, message.kept, has_data ? message.body : nullptr,
                            has_data ? message.body->size() : 0, now);
            }
            flow.sent.skip_to(one.next);
            flow.incarnation = one.incarnation;
            flow.is_protected = one.is_protected;
            flow.is_closed = one.is_closed;
            flow.had_instance = true;
            flow.received = one.received;
            flow.round = static_cast<std::uint8_t>((one.round + 1) % envelope::FlowTag::rounds);
            // So it is probed when it has a route.
            flow.sound_at = now - ProbeTimer::first_delay;
            if (!is_recent) {
                abandon(flow, true, "this router was away for too long", now);
            }
        }
    }
}

}  // namespace jetway::router
