// OutcomeGate: the receiver's router passes on the first outcome of each job, drops all later ones,
// and confirms each to its sender and to the job's owner.
//
// While the receiver is busy, its outcomes are *parked* here. They are confirmed only when they leave,
// so their senders still have them if this router ends.
#pragma once

#include "router/jobs/handler_slots.h"
#include "router/jobs/job_peers.h"
#include "router/jobs/outcome_fates.h"

namespace jetway::router {

class OutcomeGate {
public:
    // `peers` must outlive this object.
    explicit OutcomeGate(JobPeers& peers) : peers_(peers) {}

    // The body of `outcome` has no tag. `terminal` is the preferred instance, or 0.
    void deliver(Transit& outcome, const OutcomeTag& tag, TerminalId terminal, base::Instant now);
    // For a refusal within deliver(). Returns true if the outcome's sender will try again.
    bool on_refused(const Transit& outcome, Refusal refusal, std::string_view why,
                    base::Instant now);

    // Passes on the parked outcomes whose receivers can take them.
    void turn(bool is_beat, base::Instant now);
    // From now on, nothing is parked.
    void stop(base::Instant now);
    void on_client_ended(TerminalId client) { slots_.forget(client); }
    base::Instant next_deadline() const { return retry_at_; }
    std::size_t size() const { return parked_ids_.size(); }

    RecentIds& concluded() { return concluded_; }
    OutcomeFates& fates() { return fates_; }
    const OutcomeFates& fates() const { return fates_; }

private:
    struct Parked {
        WaitingQueue::Entry entry;
        OutcomeTag tag;
    };
    struct Line {
        std::deque<Parked> outcomes;
        std::size_t bytes = 0;
        QueueHold hold;
    };

    bool pass(Transit& outcome, const OutcomeTag& tag, TerminalId terminal, base::Instant now);
    void park(Transit& outcome, const OutcomeTag& tag, base::Instant now);
    bool awaits_receiver(const Parked& outcome, base::Instant now) const;
    void advance(Line& line, base::Instant now);

    JobPeers& peers_;
    RecentIds concluded_;
    OutcomeFates fates_{peers_, concluded_};
    HandlerSlots slots_{peers_};
    std::map<std::string, Line, std::less<>> lines_;  // by receiver
    std::set<JobId> parked_ids_;
    base::Instant retry_at_ = base::never;
    bool is_stopped_ = false;
    JobNote reply_;  // to the outcome that is being delivered
};

}  // namespace jetway::router
