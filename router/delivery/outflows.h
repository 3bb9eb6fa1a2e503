// Outflows: the flows that begin at this machine. It numbers their messages, keeps a copy of each, and
// acts on receipts (docs/protocol.md, "Flows").
//
//   a receipt, or its absence, says      then the message
//   handled, raised, failed, refused     is settled
//   released                             is bound anew
//   its instance lags                    is recalled, if a better instance can take it
//   there is a gap                       is repeated in its flow, with all that follow it
//   nothing, for a while                 is followed by a probe, which queues behind it
//   nothing, and the machine is away     waits for that machine, and in the end is in doubt
//   the flow is forgotten there          is in doubt
//
// A message in doubt fails, unless its service has `reruns` left. Requests and events are messages
// here. They differ in that they wait in no lane, and that their sender may stop waiting.
//
// Promises: each message is settled once. Only a rerun enters another flow if a handler may have got
// it, and only if none can does its error have `notRun`. Beyond limits.held, the copies of received
// messages lose their data, and beyond bytes_max() all copies do.
#pragma once

#include <functional>
#include <map>

#include "router/delivery/lanes.h"

namespace jetway::router {

// What the next router of this machine takes over.
struct StoredLane {
    struct Message {
        KeptMessage kept{};                   // its `since` counts from the hand-over
        FlowNumber number = 0;                // in its flow
        std::shared_ptr<base::Bytes> body{};  // null if its data was dropped
        bool is_protected = false;            // only for a parked one
    };
    struct Flow {
        FlowId id = 0;
        std::string machine{};
        std::uint64_t incarnation = 0;
        bool is_protected = false;
        bool is_closed = false;
        FlowNumber next = 1;
        FlowNumber received = 0;
        std::uint8_t round = 0;
        std::vector<Message> messages{};
        bool is_cut = false;
    };

    std::string source{};
    std::string destination{};
    std::vector<Flow> flows{};
    std::vector<Message> parked{};
    std::vector<Flow> calls{};
};

class Outflows {
public:
    static constexpr std::string_view no_room = "too many messages wait for their receipts";

    // Hears the end of each message. `message` is null if it is handled, or its data was dropped.
    class Listener {
    public:
        virtual ~Listener() = default;
        virtual void on_settled(const Outflow& flow, const ReportTo& report_to,
                                const envelope::Fate& fate, const Transit* message,
                                base::Instant now) = 0;
        virtual void recall_local(FlowId id, FlowNumber from, base::Instant now) = 0;
        virtual void forget_local(FlowId id) = 0;  // a flow to this machine has ended
    };

    Outflows(const DeliveryParts& parts, Lanes& lanes, Listener& listener)
        : of_(parts), lanes_(lanes), listener_(listener) {}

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

    // The flows of the MessageKeeper. They wait for their machine without a limit, and confirm no fate,
    // so their last router can tell them all again. One to this machine has tags and receipts, too.
    FlowId new_id(const MachineEntry& machine);
    Outflow& open_kept(FlowId id, std::string_view source, std::string_view destination,
                       const MachineEntry& machine, base::Instant now);
    // Skips the numbers before this one. A resumed flow first asks whether the message has arrived.
    void send_kept(Outflow& flow, FlowNumber number, const KeptMessage& message,
                   base::ByteView body, base::Instant now);
    // With `is_last`, the last router may forget the flow, too.
    void end_kept(Outflow& flow, bool is_last, base::Instant now);

    void on_receipt(const envelope::Receipt& receipt, std::string_view machine, Trust trust,
                    base::Instant now);
    // This router has taken the message back from a link that may have carried it.
    void on_copied(const envelope::FlowTag& tag);
    void on_table_changed(base::Instant now);
    // Later messages may take a tunnel, or no longer take one. They must not overtake these.
    void on_new_rules(base::Instant now);
    void turn(base::Instant now);
    base::Instant next_deadline() const { return due_; }

    // True if a message is on its way to a machine that can be reached.
    bool has_messages_under_way() const;
    std::size_t unsettled() const;
    template <typename Visit>
    void for_each_busy(const Visit& visit) const {
        for (const FlowId id : busy_) {
            visit(flows_.at(id));
        }
    }
    std::size_t bytes() const { return bytes_; }

    // For a router that stops: fails a message that is still here, if it is wanted.
    using Filter = std::function<bool(std::string_view source, const KeptMessage&)>;
    void fail_unsent(const envelope::FlowTag& tag, const Filter& is_wanted, base::Instant now);
    std::vector<StoredLane> store(base::Instant now);
    void restore(const std::vector<StoredLane>& lanes, base::Duration age, base::Instant now);

private:
    // A low limits.held must not refuse a burst that fits into the receiver's backlog.
    std::size_t bytes_max() const {
        return std::max(2 * of_.options.terminal.held, std::size_t{128} << 20U);
    }
    Outflow& add(Lane& lane, FlowId id, const std::string& machine, bool has_messages,
                 base::Instant now);
    std::size_t begin_keeping(Outflow& flow, base::Instant now);  // returns the flow's bytes
    void end_keeping(Outflow& flow, std::size_t bytes_before);
    void drop_data(Outflow& flow, FlowNumber last);
    void settle(Outflow& flow, const envelope::Fate& fate, base::Instant now);
    bool is_over(const ParkedMessage& call, base::Instant now) const;
    std::uint32_t reruns_of(const Transit& message) const;
    bool put_back_released(const Outflow& flow, const Release& release, base::Instant now);
    void cut(Outflow& flow, base::Instant now);
    void on_bounce(Outflow& flow, const envelope::Receipt& bounce, base::Instant now);
    void on_lag(Outflow& flow, const envelope::Receipt& receipt, base::Instant now);
    bool is_forgotten(const Outflow& flow, const envelope::Receipt& receipt,
                      base::Instant now) const;
    void fail(Outflow& flow, std::uint64_t first, std::uint64_t end, std::string why,
              base::Instant now);
    void close(Outflow& flow, const envelope::Receipt& receipt, base::Instant now);
    void abandon(Outflow& flow, const std::string& why, base::Instant now);
    void go_back(Outflow& flow, base::Instant now);
    void resend(Outflow& flow, base::Instant now);
    void send_tagged(const Outflow& flow, const envelope::FlowTag& tag, base::ByteView body,
                     std::uint8_t hops, base::Instant now);
    void send_probe(const Outflow& flow, FlowNumber number, envelope::Probe probe,
                    base::Instant now);
    void probe_if_stalled(Outflow& flow, base::Instant now);
    void rerun_elsewhere(Outflow& flow, FlowNumber first, base::Instant now);
    void review(Outflow& flow, base::Instant now);
    void restore_flow(Lane& lane, const StoredLane::Flow& stored, bool has_messages,
                      base::Duration age, base::Instant now);
    void forget_idle(base::Duration idle_for, base::Instant now);

    DeliveryParts of_;
    Lanes& lanes_;
    Listener& listener_;
    std::map<FlowId, Outflow> flows_;
    std::set<FlowId> busy_;  // those with unsettled messages, and some that had them lately
    std::vector<ParkedMessage> released_;  // by the present receipt
    std::size_t bytes_ = 0;
    std::uint64_t secret_ = 0;
    std::uint64_t opened_ = 0;
    base::Instant due_ = base::never;
    base::Instant reviewed_at_{};
    base::Instant swept_at_{};
};

}  // namespace jetway::router
