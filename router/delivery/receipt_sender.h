// ReceiptSender: gathers the news of the flows that end here, and tells their first routers in receipts.
//
// Promises: a fate stays in its flow's history until a probe confirms it, or the history is full. A
// release closes its flow, so that no later message of the flow overtakes it.
#pragma once

#include <functional>
#include <utility>

#include "router/connections/options.h"
#include "router/delivery/inflow.h"

namespace jetway::router {

class ReceiptSender {
public:
    using Send = std::function<void(const Inflow&, const envelope::Receipt&, base::Instant)>;
    // Adds the state of the flow's programs to a receipt.
    using Describe = std::function<void(const Inflow&, envelope::Receipt&, base::Instant)>;
    static constexpr base::Duration delay = std::chrono::milliseconds(20);  // of news that can wait

    // The references must outlive this object.
    ReceiptSender(const Options& options, InflowMap& flows, Describe describe, Send send)
        : options_(options),
          flows_(flows),
          describe_(std::move(describe)),
          send_(std::move(send)) {}

    void owe(Inflow& flow, base::Instant at) {
        if (!std::exchange(flow.owes_receipt, true)) {
            owing_.push_back(flow.id);
        }
        send_at_ = std::min(send_at_, at);
    }
    void note_gap(Inflow& flow, std::uint8_t round, base::Instant now);
    void record(Inflow& flow, const envelope::Fate& fate, base::Instant now);
    void record_handled(Inflow& flow, envelope::FlowNumber number, base::Instant now) {
        if (!flow.news.empty() && flow.news.back().kind == envelope::Fate::Kind::handled &&
            flow.news.back().end() == number) {
            ++flow.news.back().count;
        } else {
            flow.news.push_back({.first = number});
            owe(flow, now + delay);
        }
    }
    // Returns how many messages the ranges have.
    std::uint64_t record_all(Inflow& flow, const std::vector<Share::Range>& ranges,
                             envelope::Fate fate, base::Instant now);
    void close(Inflow& flow, base::Instant now);

    void send_all(base::Instant now);
    // A flow from this machine must hear that it is closed before its next message.
    void send_local(base::Instant now);
    void hurry(base::Instant now) { send_at_ = owing_.empty() ? send_at_ : now; }
    base::Instant next_deadline() const { return send_at_; }

private:
    void send(Inflow& flow, base::Instant now);

    const Options& options_;
    InflowMap& flows_;
    Describe describe_;
    Send send_;
    std::vector<envelope::FlowId> owing_;
    base::Instant send_at_ = base::never;
};

}  // namespace jetway::router
