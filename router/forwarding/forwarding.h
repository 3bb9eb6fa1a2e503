// Forwarding: joins the classes that handle envelopes, and gives them their turns.
//
//   a program ──► Binder ──► Forwarder ══ links ══► Forwarder ──► Deliverer ──► a program
//                    └───────────── the same machine ────────────────▲
//
// Shortcut does the work of all three for the usual envelope. JobCarrier does it for the farm.
//
// Promises: every envelope is sent on, delivered or refused in the end, and counted once. For a
// refused envelope an error envelope goes back, unless limits.errors is reached.
// The route table is only read here, and never changed.
#pragma once

#include "router/forwarding/job_carrier.h"
#include "router/forwarding/older_callers.h"
#include "router/forwarding/shortcut.h"

namespace jetway::router {

class Forwarding {
public:
    // All of these must outlive this object. `calls` may be constructed after it.
    Forwarding(const Options& options, ConnectionTable& connections, NeighbourTable& neighbours,
               const RouteTable& table, Paths& paths, Calls& calls,
               const Availability& availability, const services::Attachments& attachments,
               OwnServices::OnRequest on_request);

    // Handles an ENVELOPE frame from a terminal that is up.
    void on_envelope(Connection& from, const envelope::Frame& frame, base::Instant now);
    // See Binder.
    void originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                   bool is_protected = false) {
        binder_.originate(fields, flags, now, is_protected);
    }
    // Tells what would happen if a service here sent an envelope to `destination` now. It assumes
    // that the envelope has enough hops left and that every queue has room. The result is valid
    // until the table changes. Sticky policies read the source and the headers of `envelope`, which
    // may be nullptr.
    Decision decide(std::string_view destination, base::Instant now,
                    const envelope::EnvelopeView* envelope = nullptr) const {
        return binder_.decide(destination, now, envelope);
    }
    Decider decider(const envelope::EnvelopeView& envelope, base::Instant now) const {
        return of_.decider(envelope, now);
    }

    // Call it whenever the route table has changed. It tries again to send the envelopes that wait
    // for a route.
    void on_table_changed(base::Instant now);
    void on_options_changed(bool has_new_rules, base::Instant now);
    void on_deadline(base::Instant now);
    base::Instant next_deadline() const {
        return std::min({of_.route_wait.next_deadline(), of_.backpressure.next_deadline(),
                         of_.report_carried_at, of_.backlogs.next_deadline(),
                         of_.discards.next_deadline(), of_.delivery.next_deadline()});
    }
    // Call these two at the end of every turn. The first sends receipts, and what has been held.
    void turn(base::Instant now);
    void send_pieces(base::Instant now) { of_.transmitter.send_pieces(of_.neighbours, now); }
    bool has_pieces_due() const { return of_.transmitter.has_pieces_due(of_.neighbours); }
    // True if nothing waits here for the end of a turn.
    bool is_idle() const {
        return of_.backpressure.empty() && !of_.backpressure.has_pauses() &&
               of_.route_wait.size() == 0 && !of_.transmitter.has_backlog() &&
               !of_.answer_watch.has_reports() && of_.delivery.is_idle();
    }

    // For shutdown: refuses all envelopes that the neighbours haven't acknowledged.
    void refuse_unacknowledged(base::Instant now);
    // For GracefulRestart: passes the waiting envelopes that are wanted to `take`, and counts them.
    void hand_over(const WaitingQueue::Filter& is_wanted, base::Instant now,
                   const std::function<void(const Transit&)>& take);
    void restore(const LeftEnvelope& envelope, base::Instant now);

    // Envelopes that wait for a route, a held destination or a worker.
    std::size_t waiting() const {
        return of_.route_wait.size() + of_.backpressure.held().waiting() +
               of_.calls.farm().waiting() + of_.outbox.size() + of_.delivery.lanes().waiting();
    }
    // True if an envelope waits that a drain or a stop should see off.
    bool has_envelopes_under_way() const {
        return of_.route_wait.size() + of_.backpressure.held().waiting() > 0 ||
               of_.discards.next_deadline() != base::never ||
               of_.calls.farm().has_answer_under_way() || of_.delivery.has_messages_under_way();
    }

    Shortcut& shortcut() { return shortcut_; }
    Forwarder& forwarder() { return forwarder_; }
    Calls::Outlet& outlet() { return jobs_; }
    const RouteTable& table() const { return of_.table(); }
    const Destinations& destinations() const { return of_.destinations; }
    OwnServices& own_services() { return of_.own_services; }
    AddressCheck& addresses() { return of_.addresses; }
    ProtectedCalls& protected_calls() { return of_.access.calls(); }
    Confinement& confinement() { return of_.confinement; }
    Discards& discards() { return of_.discards; }
    Refuser& refuser() { return of_.refuser; }
    const std::map<std::string, Refusals, std::less<>>& refused_by_service() const {
        return of_.refuser.record().by_service();
    }
    RefusalLog& refusal_log() { return of_.refuser.record().log(); }
    const RefusalLog& refusal_log() const { return of_.refuser.record().log(); }
    Backpressure& backpressure() { return of_.backpressure; }
    const Backpressure& backpressure() const { return of_.backpressure; }
    Counters& counters() { return of_.counters; }
    const Counters& counters() const { return of_.counters; }
    Passage& passage() { return of_.passage; }
    const Passage& passage() const { return of_.passage; }
    Backlogs& backlogs() { return of_.backlogs; }
    const Backlogs& backlogs() const { return of_.backlogs; }
    Delivery& delivery() { return of_.delivery; }
    const Delivery& delivery() const { return of_.delivery; }
    AnswerWatch& answer_watch() { return of_.answer_watch; }
    const AnswerWatch& answer_watch() const { return of_.answer_watch; }

private:
    void bind_waiting(WaitingQueue::Entry& entry, base::Instant now);

    ForwardingParts of_;
    Deliverer deliverer_{of_, older_callers_};
    Forwarder forwarder_{of_, deliverer_, older_callers_};
    Binder binder_{of_, forwarder_, deliverer_};
    JobCarrier jobs_{of_, binder_, forwarder_};
    OlderCallers older_callers_{of_, binder_};
    Shortcut shortcut_{of_};
};

}  // namespace jetway::router
