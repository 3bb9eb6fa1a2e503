// OutflowFates: settles the messages of the flows that begin at this machine. A message that no
// handler has got goes back to its lane, or is bound anew. One in doubt fails, unless its service has
// `reruns` left.
//
// Promises: each message is settled once. Only a rerun enters another flow if a handler may have got
// it, and only if none can does its error have `notRun`.
// Left to others: Outflows decides which receipts count, and when a flow has been silent for too long.
#pragma once

#include "router/delivery/outflow_table.h"

namespace jetway::router {

class OutflowFates {
public:
    // Hears the end of each message. `message` is null if it is handled, or its data was dropped.
    class Listener {
    public:
        virtual ~Listener() = default;
        virtual void on_settled(const Outflow& flow, const ReportTo& report_to,
                                const envelope::Fate& fate, const Transit* message,
                                base::Instant now) = 0;
    };

    OutflowFates(const DeliveryParts& parts, Lanes& lanes, OutflowTable& flows, Listener& listener)
        : of_(parts), lanes_(lanes), flows_(flows), listener_(listener) {}

    // If the fate can release messages or run them again, put_back_released() must follow.
    void settle(Outflow& flow, const envelope::Fate& fate, base::Instant now);
    // Returns false unless messages go back to their lane.
    bool put_back_released(const Outflow& flow, const Release& release, base::Instant now);
    // Settles messages whose fate is unknown: they fail, or run again with `reruns`.
    void fail(Outflow& flow, std::uint64_t first, std::uint64_t end, std::string why,
              base::Instant now);
    void rerun_elsewhere(Outflow& flow, FlowNumber first, base::Instant now);
    void on_bounce(Outflow& flow, const envelope::Receipt& bounce, base::Instant now);

    void cut(Outflow& flow, base::Instant now);
    void close(Outflow& flow, const envelope::Receipt& receipt, base::Instant now);
    // Nobody can say how far the flow has got.
    void abandon(Outflow& flow, const std::string& why, base::Instant now);

    // True for a request whose caller has its answer, has cancelled it, or waits no longer.
    bool is_over(const ParkedMessage& call, base::Instant now) const;

private:
    std::uint32_t reruns_of(const Transit& message) const;

    DeliveryParts of_;
    Lanes& lanes_;
    OutflowTable& flows_;
    Listener& listener_;
    std::vector<ParkedMessage> released_;  // by the present receipt
};

}  // namespace jetway::router
