// OutflowTable: the flows that begin at this machine. It finds or opens the flow for a message, and
// keeps the message's copy there.
//
// Promises: beyond limits.held, the copies of received messages lose their data, and beyond
// bytes_max() all copies do.
// Left to others: Outflows sends probes and repetitions, and says when a flow ends. OutflowFates
// settles the messages.
#pragma once

#include <map>
#include <set>

#include "router/delivery/lanes.h"

namespace jetway::router {

class OutflowTable {
public:
    static constexpr std::string_view no_room = "too many messages wait for their receipts";
    static constexpr std::size_t flows_max = 131'072;
    static constexpr base::Duration review_interval = std::chrono::milliseconds(250);
    static constexpr base::Duration idle_time = std::chrono::seconds(10);

    OutflowTable(const DeliveryParts& parts, Lanes& lanes) : of_(parts), lanes_(lanes) {}

    void seed(std::uint64_t secret) { secret_ = secret; }

    // The flow that takes the next message to that machine, if there is one. It changes nothing.
    Outflow* current(std::string_view source, std::string_view destination,
                     const MachineEntry& machine, bool is_protected, bool is_message,
                     TerminalId listener = 0);
    // The same, but it opens a flow. Returns nullptr if there is no room for the message. In a burst
    // of events, a `listener` gets its own flow, so that its copies have consecutive numbers.
    Outflow* open(const Transit& message, const MachineEntry& machine, base::Instant now,
                  TerminalId listener = 0);
    // True if current() would return this flow again, after it has kept a message.
    bool takes_more(const Outflow& flow) const {
        return bytes_ <= bytes_max() && flow.sent.next() < UINT32_MAX - 2;
    }
    static envelope::FlowTag next_tag(const Outflow& flow, std::uint8_t flags) {
        return {flow.id, flow.sent.next(), flow.round,
                (flags & envelope::flag::possible_duplicate) != 0};
    }
    // Call one of these when the message is queued. `owner` has the body at its end.
    void keep(Outflow& flow, const KeptMessage& message, base::ByteView head, base::ByteView rest,
              base::Instant now);
    void keep_shared(Outflow& flow, const KeptMessage& message, std::shared_ptr<base::Bytes> owner,
                     std::size_t body_size, base::Instant now);

    FlowId new_id(const MachineEntry& machine);
    Outflow& add(Lane& lane, FlowId id, const std::string& machine, bool has_messages,
                 base::Instant now);
    void erase(Outflow& flow);
    // `is_over` may be true only for flows that aren't busy.
    template <typename IsOver>
    void erase_if(const IsOver& is_over) {
        std::erase_if(flows_, [&](const auto& one) {
            if (!is_over(one.second)) {
                return false;
            }
            leave_lane(one.second);
            return true;
        });
    }
    // Call it when settled messages have freed these bytes.
    void on_freed(std::size_t bytes) { bytes_ -= bytes; }

    Outflow* find(FlowId id) {
        const auto found = flows_.find(id);
        return found != flows_.end() ? &found->second : nullptr;
    }
    Outflow& at(FlowId id) { return flows_.at(id); }
    std::size_t size() const { return flows_.size(); }
    std::size_t bytes() const { return bytes_; }

    // The flows with unsettled messages, and some that had them lately.
    const std::set<FlowId>& busy() const { return busy_; }
    template <typename Visit>
    void for_each_busy(const Visit& visit) const {
        for (const FlowId id : busy_) {
            visit(flows_.at(id));
        }
    }
    void mark_busy(FlowId id) { busy_.insert(id); }
    void mark_idle(FlowId id) { busy_.erase(id); }
    // True if a message is on its way to a machine that can be reached.
    bool has_messages_under_way() const;
    std::size_t unsettled() const;

    // When Outflows must look at the flows again.
    base::Instant due() const { return due_; }
    void set_due(base::Instant when) { due_ = when; }
    void wake_by(base::Instant when) { due_ = std::min(due_, when); }

private:
    // A low limits.held must not refuse a burst that fits into the receiver's backlog.
    std::size_t bytes_max() const {
        return std::max(2 * of_.options.terminal.held, std::size_t{128} << 20U);
    }
    std::size_t begin_keeping(Outflow& flow, base::Instant now);  // returns the flow's bytes
    void end_keeping(Outflow& flow, std::size_t bytes_before);
    void drop_data(Outflow& flow, FlowNumber last);
    void leave_lane(const Outflow& flow);

    DeliveryParts of_;
    Lanes& lanes_;
    std::map<FlowId, Outflow> flows_;
    std::set<FlowId> busy_;
    std::size_t bytes_ = 0;
    std::uint64_t secret_ = 0;
    std::uint64_t opened_ = 0;
    base::Instant due_ = base::never;
};

}  // namespace jetway::router
