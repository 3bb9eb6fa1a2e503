#include "router/delivery/outflow_table.h"

#include <algorithm>

#include "envelope/digest.h"
#include "envelope/packer.h"

namespace jetway::router {

namespace {

constexpr FlowNumber flow_length_max = FlowNumber{1} << 31U;
constexpr std::size_t event_burst_min = 256;  // unsettled copies

}  // namespace

// A busy flow goes on with a router that has taken it over. Outflows cuts it otherwise.
[[gnu::flatten]] Outflow* OutflowTable::current(std::string_view source,
                                                std::string_view destination,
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

Outflow& OutflowTable::add(Lane& lane, FlowId id, const std::string& machine, bool has_messages,
                           base::Instant now) {
    Outflow& flow = flows_[id];
    flow = {.id = id,
            .lane = &lane,
            .machine = machine,
            .has_messages = has_messages,
            .is_local = machine == of_.options.machine};
    flow.opened_at = flow.used_at = now;
    (has_messages ? lane.flows : lane.calls).push_back(&flow);
    wake_by(now + idle_time);
    return flow;
}

// The id is all that a receipt must know, so nobody may guess it from other ids.
FlowId OutflowTable::new_id(const MachineEntry& machine) {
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

Outflow* OutflowTable::open(const Transit& message, const MachineEntry& machine, base::Instant now,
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
                          flows_.size() < flows_max / 2 && bytes_ <= bytes_max();
    listener = is_burst ? listener : 0;
    if (Outflow* flow = listener == 0 ? shared : nullptr) {
        // With nothing under way, a message to a departed service is a new call.
        if (!flow->sent.empty() || !flow->had_instance || !is_message ||
            !of_.availability.has_departed(envelope::split_address(view.destination).service)) {
            return flow;
        }
        flow->is_closed = true;
    }
    if (bytes_ > bytes_max() || flows_.size() >= flows_max) {
        return nullptr;
    }
    Outflow& flow = add(lanes_.find_or_add(view.source, view.destination), new_id(machine),
                        machine.name, is_message, now);
    flow.listener = listener;
    flow.incarnation = machine.incarnation();
    flow.is_protected = message.is_protected;
    const envelope::Address to = envelope::split_address(view.destination);
    flow.had_instance = to.machine.empty() || of_.table.is_up_at(to.service, machine);
    return &flow;
}

std::size_t OutflowTable::begin_keeping(Outflow& flow, base::Instant now) {
    if (flow.sent.empty()) {
        flow.heard_at = flow.sound_at = flow.used_at = now;
        flow.probes.on_first_message(now);
        busy_.insert(flow.id);
        wake_by(now + review_interval);
    }
    return flow.sent.bytes();
}

void OutflowTable::end_keeping(Outflow& flow, std::size_t bytes_before) {
    bytes_ += flow.sent.bytes() - bytes_before;
    if (flow.is_local) {
        flow.received = flow.sent.next() - 1;
    }
    if (bytes_ > of_.options.terminal.held) {
        drop_data(flow, flow.received);
    }
}

void OutflowTable::drop_data(Outflow& flow, FlowNumber last) {
    for (bool has_dropped = !flow.is_kept; has_dropped && bytes_ > of_.options.terminal.held;) {
        const std::size_t before = flow.sent.bytes();
        has_dropped = flow.sent.drop_oldest_data(last);
        bytes_ -= before - flow.sent.bytes();
    }
}

[[gnu::flatten]] void OutflowTable::keep(Outflow& flow, const KeptMessage& message,
                                         base::ByteView head, base::ByteView rest,
                                         base::Instant now) {
    const std::size_t before = begin_keeping(flow, now);
    flow.sent.add(message, head, rest);
    end_keeping(flow, before);
}

void OutflowTable::keep_shared(Outflow& flow, const KeptMessage& message,
                               std::shared_ptr<base::Bytes> owner, std::size_t body_size,
                               base::Instant now) {
    const std::size_t before = begin_keeping(flow, now);
    flow.sent.add_shared(message, std::move(owner), body_size);
    end_keeping(flow, before);
}

void OutflowTable::leave_lane(const Outflow& flow) {
    std::erase(flow.has_messages ? flow.lane->flows : flow.lane->calls, &flow);
    lanes_.erase_if_unused(*flow.lane);
}

void OutflowTable::erase(Outflow& flow) {
    const FlowId id = flow.id;
    bytes_ -= flow.sent.bytes();
    leave_lane(flow);
    busy_.erase(id);
    flows_.erase(id);
}

bool OutflowTable::has_messages_under_way() const {
    return std::ranges::any_of(busy_, [this](FlowId id) {
        const Outflow& flow = flows_.at(id);
        return flow.has_unreceived() && of_.availability.is_reachable(flow.machine);
    });
}

std::size_t OutflowTable::unsettled() const {
    std::size_t count = 0;
    for (const FlowId id : busy_) {
        count += flows_.at(id).has_messages ? flows_.at(id).sent.size() : 0;
    }
    return count;
}

}  // namespace jetway::router
