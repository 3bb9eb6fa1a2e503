// Delivery: brings each call to its handler at most once, and settles messages, hairpins and their answers
// from end to end. A message meets its parts in this order:
//
//   first router   Lanes           it may wait behind released messages
//                  OutflowTable    it gets a number in a flow, and a copy stays
//   last router    Inflows         it passes if it is the next one
//                  FlowReceivers   its program reports on it, or ends
//                  ReceiptSender   a receipt goes back
//   first router   Outflows        a receipt comes, or it is sent again
//                  OutflowFates    it is settled, or goes back to its lane
//                  SenderReports   its sender hears of that
//
// This class joins them, and passes each fate to whoever waits for it. A message to this machine takes
// the same steps, without a tag and a link. Requests and events pass Lanes by, and are settled by Inflows.
#pragma once

#include "router/delivery/inflows.h"
#include "router/delivery/message_keeper.h"
#include "router/delivery/outflows.h"
#include "router/delivery/sender_reports.h"
#include "router/delivery/split_calls.h"
#include "router/refusals/discards.h"
#include "router/refusals/refuser.h"

namespace jetway::router {

struct StoredDelivery {
    std::vector<StoredLane> lanes{};
    std::vector<Inflow> inflows{};
    SenderReports::Stored reports{};
    std::uint64_t order = 0;  // 0 if the router knew no flows
    Inflows::Forgotten forgotten{
        {"", base::Instant{} - Availability::flow_outage}};  // from the hand-over
    SplitCalls split{};

    std::uint64_t unreceived() const;
};

class Delivery final : public RefusalListener, private Outflows::Listener {
public:
    Delivery(const DeliveryParts& parts, Discards& discards) : of_(parts), discards_(discards) {}

    void start(std::uint64_t secret, base::Instant now) {
        outflow_table_.seed(secret);
        inflows_.on_started(now);
    }

    // True if the last router follows the envelope until its handler ends. A rerun needs that, too.
    static bool follows_handler(const envelope::EnvelopeView& view, const ServiceEntry& service) {
        return view.stream.empty() && (view.timeout_at == 0 || service.policy->reruns > 0);
    }
    static bool wants_answer(const envelope::EnvelopeView& view) {
        return !view.is_answer() && !(view.id.empty() && view.reply_to.empty()) &&
               envelope::split_address(view.reply_to).service != "echo";
    }
    // Who waits for the envelope that this client sends now. It must be counted already.
    static ReportTo sender_of(const Connection& client, std::uint8_t flags, std::uint64_t count) {
        const ClientFlows& flows = client.forwarding.flows;
        return flows.is_on && (flags & envelope::flag::settles) != 0
                   ? ReportTo{client.client_number, flows.earlier + count, ReportTo::Kind::sender}
                   : ReportTo{};
    }
    std::uint64_t next_order() { return ++order_; }

    // Call it just before a call from another machine is queued. Returns the flag for its frame.
    std::uint8_t on_arrived(Inflow& flow, const envelope::EnvelopeView& view, Connection& client,
                            const ServiceEntry& service, base::Instant now) {
        return follows_handler(view, service)
                   ? inflows_.on_delivering(flow, client, service.name, wants_answer(view), now)
                   : inflows_.on_passing(flow, now);
    }
    // The same for one from this machine. The flow must have the copy already.
    std::uint8_t on_delivering_here(const Outflow& flow, Connection& client,
                                    const std::string& service, bool wants_answer,
                                    base::Instant now);
    // `message` is the one that has failed, if this router still has it.
    void settle(const ReportTo& to, envelope::Fate fate, base::Instant now,
                const Transit* message = nullptr);
    void attach(MessageKeeper& keeper) { keeper_ = &keeper; }
    MessageKeeper* keeper() const { return keeper_; }
    // The keeper has stored messages of a program, or could not. That program waits for this.
    void confirm(const ReportTo& to, envelope::Fate fate, base::Instant now);
    // See SplitCalls. A flow that has brought the call then leaves its fate to the parts.
    ReportTo split(const ReportTo& whole, std::size_t parts);
    using OnOutcome = std::function<void(std::uint64_t job, const envelope::Fate&, base::Instant)>;
    void on_outcome(OnOutcome callback) { on_outcome_ = std::move(callback); }
    bool absorbs(const Transit& transit, Refusal refusal, std::string_view why,
                 base::Instant now) override;
    // This router drops an envelope with a tag, which it has passed to nobody. Tells its first router.
    void give_back(const Transit& transit);
    Told on_refused(const Transit& message, Refusal refusal, const envelope::ErrorFields& error,
                    base::Instant now) override;
    void suggest_wait(const Transit& call, envelope::ErrorFields& error) const override;
    bool on_receipt(const Transit& notice, base::Instant now);  // false if it is malformed

    bool on_connected(const Connection& client) { return reports_.on_connected(client); }
    void on_progress(const Connection& client, const envelope::Progress& progress,
                     base::Instant now);
    // Its session can be continued until `kept_until`.
    void on_ended(const Connection& client, bool has_said_goodbye, base::Instant kept_until,
                  base::Instant now);

    void on_table_changed(base::Instant now);
    void turn(base::Instant now);
    base::Instant next_deadline() const {
        return std::min(
            {is_stopped_ ? base::never : lanes_.next_deadline(),
             is_stopped_ ? base::never : outflows_.next_deadline(),
             inflows_.receipts().next_deadline(), inflows_.next_review(),
             inflows_.lags().next_review(), reports_.next_deadline(), reports_expire_at_,
             own_bounces_.empty() && given_back_.empty() ? base::never : base::Instant{}});
    }
    // True if nothing has become due earlier than the last turn has said.
    bool is_idle() const { return next_deadline() >= planned_; }
    bool has_messages_under_way() const {
        return !is_stopped_ && (lanes_.waiting() > 0 || outflow_table_.has_messages_under_way());
    }

    // This router stops. The next one goes on with the messages, unless their senders can't wait for it.
    void stop(base::Instant now);
    void write_reports(base::Instant now) {
        send_given_back(now);
        reports_.write_all(now);
    }
    StoredDelivery store(base::Instant now);
    void restore(StoredDelivery stored, std::uint64_t incarnation, base::Duration age,
                 base::Instant now);

    Lanes& lanes() { return lanes_; }
    const Lanes& lanes() const { return lanes_; }
    OutflowTable& outflow_table() { return outflow_table_; }
    const OutflowTable& outflow_table() const { return outflow_table_; }
    Outflows& outflows() { return outflows_; }
    Inflows& inflows() { return inflows_; }
    const Inflows& inflows() const { return inflows_; }

private:
    void on_settled(const Outflow& flow, const ReportTo& report_to, const envelope::Fate& fate,
                    const Transit* message, base::Instant now) override;
    void recall_local(FlowId id, FlowNumber from, base::Instant now) override {
        inflows_.lags().recall(*inflows_.find(id), from, now);
    }
    void forget_local(FlowId id) override { inflows_.forget(id); }
    void send_receipt(const Inflow& flow, const envelope::Receipt& receipt, base::Instant now);
    void send_notice(std::string_view source, const envelope::Receipt& receipt, bool is_protected,
                     TerminalId came_from, base::Instant now);
    void fail_parts_left_behind(const std::vector<StoredLane>& lanes, base::Instant now);
    bool is_orphan(const ReportTo& to, const Transit* message) const;
    void send_given_back(base::Instant now);
    void count_losses(const std::vector<FlowReceivers::Loss>& losses, base::Instant now);

    DeliveryParts of_;
    Discards& discards_;
    Lanes lanes_{of_};
    OutflowTable outflow_table_{of_, lanes_};
    Outflows outflows_{of_, lanes_, outflow_table_, *this};
    Inflows inflows_{of_.options, of_.connections,
                     of_.table,   of_.availability,
                     of_.meters,  std::bind_front(&Delivery::send_receipt, this)};
    SenderReports reports_{of_.connections};
    SplitCalls split_;
    OnOutcome on_outcome_;
    MessageKeeper* keeper_ = nullptr;
    std::vector<envelope::Receipt> own_bounces_;
    std::map<FlowId, std::pair<std::string, envelope::Receipt>> given_back_;  // with its source
    std::uint64_t order_ = 1;
    base::Instant planned_ = base::never;
    base::Instant reports_expire_at_ = base::never;
    bool is_stopped_ = false;
};

}  // namespace jetway::router
