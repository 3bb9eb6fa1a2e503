// Forwarder: handles every envelope. The first router binds the envelope to a machine: it writes
// the machine's name into the frame, as the pin. The routers on the way follow the pin, and the
// last one delivers the envelope.
//
//   from a service ─► checked ─► bound to a machine ─┬─► this machine: delivered
//                                                    ├─► another one: sent to the next router
//   from a router ─────────────► its pin is followed ┼─► no route, but one is expected: it waits
//                                                    └─► otherwise: refused
//
// Promises: every envelope is sent on, delivered or refused in the end, and counted once. For a
// refused envelope an error envelope goes back, unless limits.errors is reached.
// Left to others: Decider chooses the machine, and Paths the connection. FlowControl decides who must
// hold, Transmitter queues the frames, and Refuser sends the errors. AddressCheck checks addresses,
// Calls matches answers with requests, Delivery settles messages, and JobHooks leads to the pools.
// The route table is only read here, and never changed.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "router/calls/calls.h"
#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/connections/options.h"
#include "router/delivery/delivery.h"
#include "router/forwarding/access_check.h"
#include "router/forwarding/address_check.h"
#include "router/forwarding/answer_watch.h"
#include "router/forwarding/backlogs.h"
#include "router/forwarding/confinement.h"
#include "router/forwarding/decision.h"
#include "router/forwarding/discards.h"
#include "router/forwarding/flow_control.h"
#include "router/forwarding/job_outbox.h"
#include "router/forwarding/message_run.h"
#include "router/forwarding/own_services.h"
#include "router/forwarding/paths.h"
#include "router/forwarding/refuser.h"
#include "router/forwarding/route_wait.h"
#include "router/forwarding/transit.h"
#include "router/forwarding/transmitter.h"
#include "router/links/neighbour.h"
#include "router/table/route_table.h"

namespace jetway::router {

class Forwarder final : public Calls::Outlet, private DeliveryOutlet {
public:
    using NotTaken = OwnServices::NotTaken;
    using OnRequest = OwnServices::OnRequest;
    using OnHttp = OwnServices::OnHttp;

    // All of these must outlive this object. `calls` may be constructed after it.
    Forwarder(const Options& options, ConnectionTable& connections, NeighbourTable& neighbours,
              const RouteTable& table, Paths& paths, Calls& calls, const Availability& availability,
              const services::Attachments& attachments, OnRequest on_request);

    // Handles an ENVELOPE frame from a terminal that is up.
    void on_envelope(Connection& from, const envelope::Frame& frame, base::Instant now);

    // Does the same for the usual envelope, faster. Returns false if it has done nothing.
    bool take_shortcut(Connection& from, const envelope::Frame& frame, base::Instant now);
    // Call it after each read, and for each frame that isn't an envelope.
    void end_run() { run_.is_on = false; }

    // True if nothing waits here for the end of a turn.
    bool is_idle() const {
        return flow_.empty() && !flow_.has_pauses() && waiting_.size() == 0 &&
               !transmitter_.has_backlog() && !answer_watch_.has_reports() && delivery_.is_idle();
    }

    // Sends an envelope that this router made. An empty `source` becomes `router@` this machine.
    // `flags` are those of a trace.
    void originate(envelope::EnvelopeFields fields, std::uint8_t flags, base::Instant now,
                   bool is_protected = false) override;

    OwnServices& own_services() { return own_services_; }
    AddressCheck& addresses() { return addresses_; }

    // Call it when a link of any kind is dead. Envelopes that its neighbour hasn't acknowledged go
    // another way, marked as possible duplicates, or are refused with `link-lost`. If there are
    // any, it first calls `refresh_table`.
    void on_link_down(Neighbour& dead, const std::function<void()>& refresh_table,
                      base::Instant now);
    // The same for a link that may come back.
    void take_back_all(Neighbour& dead, const std::function<void()>& refresh_table,
                       base::Instant now);
    // The same for a suspect link, whenever the table has changed. Envelopes without a sound route
    // stay there.
    void reroute(Neighbour& suspect, base::Instant now);
    // For shutdown: refuses all envelopes that the neighbours haven't acknowledged.
    void refuse_unacknowledged(base::Instant now);
    // For GracefulRestart: passes the waiting envelopes that are wanted to `take`, and counts them.
    void hand_over(const WaitingQueue::Filter& is_wanted, base::Instant now,
                   const std::function<void(const Transit&)>& take);
    void restore(const LeftEnvelope& envelope, base::Instant now);
    ProtectedCalls& protected_calls() { return access_.calls(); }
    Confinement& confinement() { return confinement_; }
    // Call it at the end of every turn.
    void send_pieces(base::Instant now) { transmitter_.send_pieces(neighbours_, now); }
    bool has_pieces_due() const { return transmitter_.has_pieces_due(neighbours_); }

    // Call it whenever the route table has changed. It tries again to send the envelopes that wait
    // for a route.
    void on_table_changed(base::Instant now);
    void on_options_changed(bool has_new_rules, base::Instant now) {
        destinations_.forget();
        if (has_new_rules) {
            access_.on_new_rules(now);
            delivery_.outflows().on_new_rules(now);
        }
    }
    const Destinations& destinations() const { return destinations_; }
    const RouteTable& table() const { return destinations_.table(); }

    // Tells what would happen if a service here sent an envelope to `destination` now. It assumes
    // that the envelope has enough hops left and that every queue has room. The result is valid
    // until the table changes. Sticky policies read the source and the headers of `envelope`, which
    // may be nullptr.
    Decision decide(std::string_view destination, base::Instant now,
                    const envelope::EnvelopeView* envelope = nullptr) const;
    Decider decider(const envelope::EnvelopeView& envelope, base::Instant now) const {
        return {destinations_.table(), connections_, flow_, &envelope, now};
    }

    void on_deadline(base::Instant now);
    base::Instant next_deadline() const {
        return std::min({waiting_.next_deadline(), flow_.next_deadline(), report_carried_at_,
                         backlogs_.next_deadline(), discards_.next_deadline(),
                         delivery_.next_deadline()});
    }

    // Call it at the end of every turn. It sends the envelopes whose hold is over.
    void flow_turn(base::Instant now);
    using Pause = FlowControl::Pause;
    FlowControl& flow() override { return flow_; }
    const FlowControl& flow() const { return flow_; }

    // For a router that stops: gives the relayed envelopes that wait for a route to a neighbour
    // that stays. Returns true if none is left, and no link to a stopping router can return one.
    bool pass_on_stranded(base::Instant now);

    // Envelopes that wait for a route, a held destination or a worker.
    std::size_t waiting() const {
        return waiting_.size() + flow_.held().waiting() + calls_.farm().waiting() + outbox_.size() +
               delivery_.lanes().waiting();
    }
    // True if an envelope waits that a drain or a stop should see off.
    bool has_envelopes_under_way() const {
        return waiting_.size() + flow_.held().waiting() > 0 ||
               discards_.next_deadline() != base::never || calls_.farm().has_answer_under_way() ||
               delivery_.has_messages_under_way();
    }
    Counters& counters() { return counters_; }
    const Counters& counters() const { return counters_; }
    Passage& passage() { return passage_; }
    const Passage& passage() const { return passage_; }

    Backlogs& backlogs() { return backlogs_; }
    const Backlogs& backlogs() const { return backlogs_; }
    Discards& discards() { return discards_; }
    Delivery& delivery() { return delivery_; }
    const Delivery& delivery() const { return delivery_; }
    Refuser& refuser() override { return refuser_; }
    const std::map<std::string, Refusals, std::less<>>& refused_by_service() const {
        return refuser_.record().by_service();
    }
    RefusalLog& refusal_log() { return refuser_.record().log(); }
    const RefusalLog& refusal_log() const { return refuser_.record().log(); }

    AnswerWatch& answer_watch() { return answer_watch_; }
    const AnswerWatch& answer_watch() const { return answer_watch_; }

private:
    void from_service(Connection& from, Transit& transit, base::Instant now);
    bool pass(Transit& transit, const std::optional<AddressCheck::Wrong>& wrong, base::Instant now);
    bool parse(Transit& transit, base::Instant now);
    bool repair_or_refuse(Transit& transit, const char* wrong, base::Instant now);
    void from_router(Transit& transit, base::Instant now);
    void from_tunnel(const Connection& from, Transit& transit, bool is_protected,
                     base::Instant now);
    void follow_pin(Transit& transit, Refusal otherwise, std::string_view message,
                    base::Instant now);

    Decision decide_at_first(const Destination& to, std::string_view text,
                             const envelope::EnvelopeView* envelope, base::Instant now) const;
    void bind(Transit& transit, base::Instant now);
    void bind_again(Transit& transit, base::Instant now);
    void give_back(Transit& transit, base::Instant now);
    void mark(Transit& transit, Sort sort);
    void send_copy(Transit& copy, const Destination& to, base::Instant now);
    bool awaits_instance(Transit& call, const Destination& to, const Release& release,
                         base::Instant now);
    void bind_released(Transit& call, const Release& release, base::Instant now) override;
    Destination find(Transit& transit) {
        Destination to = destinations_.find(transit.view.destination);
        transit.redirected =
            !transit.view.headers.empty() && destinations_.apply_rules(to, transit.view.headers);
        return to;
    }
    void carry_out(Transit& transit, const Destination& to, const Decision& decision,
                   base::Instant now);
    // Lets the service's policy go on to its next choice, and count the request.
    void note_choice(const envelope::EnvelopeView& view, const Destination& to,
                     const Decision& decision, bool is_dry, base::Instant now) {
        if (decision.turns > 0) {
            to.service->turn += decision.turns;
        }
        if (to.service != nullptr && to.service->balancing != nullptr) {
            decision.pick.carry_out();
            decision.pick_here.carry_out();
            if (!is_dry && to.service->policy->counts_requests()) {
                calls_.on_request(view, to, decision, now);
            }
        }
    }
    bool pass_from_confined(const Connection& from, Transit& transit, bool is_protected,
                            base::Instant now);
    bool pass_to_confined(Transit& transit, base::Instant now);
    bool pass_access(Transit& transit, const Destination& to, const Decision& decision,
                     base::Instant now);
    void replace_answer(Connection& from, const Transit& answer, base::Instant now);
    void forward(Transit& transit, LinkId to, base::Instant now);
    Neighbour* tunnel_for(Transit& transit, base::Instant now);
    void deliver_to_handler(Transit& transit, Connection& to, const ServiceEntry& service,
                            base::Instant now);
    bool keep_if_held(Transit& transit, base::Instant now);
    void deliver_tagged(Transit& transit, base::Instant now);
    void deliver_here(Transit& transit, base::Instant now);
    void deliver(Transit& transit, Connection& to, const ServiceEntry* service, base::ByteView body,
                 base::Instant now);
    void conclude_own(Transit& transit, std::string_view taker,
                      const std::optional<NotTaken>& refused, base::Instant now);
    void count_delivered(Transit& transit, std::string_view to, base::Instant now);

    // forwarder_flows.cpp
    enum class Sending : std::uint8_t { sent, no_room, refused };
    void take_answer_link(const Connection& from, Transit& answer,
                          std::shared_ptr<base::Bytes>& body);
    bool offer_to_farm(Transit& transit, const Destination& to, const Decision& decision,
                       base::Instant now);
    void settle_passed(Transit& transit, base::Instant now);
    bool enters_flow(const Transit& transit, const Neighbour& next) const;
    Sending send_in_flow(Transit& transit, Neighbour& next, envelope::Header header,
                         base::Instant now);
    void from_flow(Transit& transit, const envelope::TaggedBody& tagged, base::Instant now);
    bool open_local_flow(Transit& transit, Outflow*& flow, base::Instant now);
    std::uint8_t note_in_flow(Transit& transit, Outflow* local, Connection& to,
                              const ServiceEntry& service, base::Instant now);
    Decision choose(Transit& message, const MachineEntry* avoided, base::Instant now) override;
    void send_as(Transit& message, const Decision& decision, base::Instant now) override;
    bool has_room(const Transit& message, const Decision& decision) const override;
    void send_tagged(Transit& envelope, base::Instant now) override;
    void originate_over(LinkId link, envelope::EnvelopeFields fields, base::Instant now) override;
    std::deque<WaitingQueue::Entry> take_queued(const WaitingQueue::Filter& is_wanted) override;
    std::vector<envelope::FlowTag> take_unacknowledged() override;
    void settle(const ReportTo& to, const envelope::Fate& fate, base::Instant now) override {
        delivery_.settle(to, fate, now);
    }

    // forwarder_shortcut.cpp
    struct Shortcut;
    struct Way;
    bool shortcut_from_view(Connection& from, const envelope::Frame& frame,
                            const envelope::EnvelopeView& view, base::Instant now);
    template <bool HasExtras>
    bool shortcut_from_service(Connection& from, const envelope::Frame& frame,
                               const envelope::EnvelopeView& view, const Destinations::Slot& to,
                               base::Instant now);
    template <bool HasExtras>
    bool shortcut_to_here(const Connection& from, const envelope::Frame& frame,
                          const envelope::EnvelopeView& view, const Destinations::Slot& to,
                          base::Instant now);
    bool shortcut_from_flow(Connection& from, const envelope::Frame& frame, base::Instant now);
    bool continue_outflow(Connection& from, const envelope::Frame& frame, base::Instant now);
    bool continue_inflow(const envelope::Frame& frame, base::Instant now);
    bool shortcut_onward(const envelope::Frame& frame, base::Instant now);
    bool shortcut_with_other_keys(Connection& from, const envelope::Frame& frame,
                                  base::Instant now);
    bool ask_policy(const envelope::EnvelopeView& view, const Destinations::Slot& to, bool is_first,
                    base::Instant now);
    bool is_admitted(const envelope::EnvelopeView& view, const Destinations::Slot& to, Way& way);
    bool check_addresses(const envelope::EnvelopeView& view, const Destinations::Slot& to,
                         const Way& way);
    bool follow_call(const envelope::EnvelopeView& view, const Destinations::Slot& to,
                     const Way& way);
    void note_passed(const Connection& from, const envelope::EnvelopeView& view,
                     const Destinations::Slot& to, base::Instant now);
    bool forward_quickly(Shortcut frame, const MachineEntry& machine, Neighbour* next,
                         base::Instant now);
    Connection* taker_for(const Destinations::Slot& to, bool has_policy, std::uint32_t turns);
    template <bool HasExtras>
    bool deliver_quickly(Shortcut frame, const envelope::EnvelopeView& view,
                         const Destinations::Slot& to, Connection& taker, base::Instant now);

    // forwarder_events.cpp
    void copy_to_all(Transit& transit, const Destination& to, base::Instant now);
    void copy_to_instances(Transit& transit, const Destination& to, const Decision& decision,
                           base::Instant now);
    void copy_to_returning(Transit& copy, base::Instant now);
    bool drop_for_stalled(const Transit& transit, Connection& to, const ServiceEntry& service,
                          base::Instant now);
    bool drop_for_stalled(Transit& transit, const Neighbour& next, base::Instant now);

    // forwarder_failover.cpp
    void refund_detour(Transit& transit, const MachineEntry& machine) const;
    bool goes_back(Transit& transit, const MachineEntry* machine, base::Instant now);
    void send_again(const std::vector<OwnedEnvelope>& envelopes, const Neighbour& from,
                    base::Instant now);

    // forwarder_waiting.cpp
    // Counts how long an envelope was here, if `go_on` sends, delivers or refuses it.
    template <typename GoOn>
    void end_wait(base::Instant arrived, base::Instant now, const GoOn& go_on) {
        const std::uint64_t done = counters_.done();
        go_on();
        passage_.count_waited(now - arrived, counters_.done() - done);
    }
    bool somebody_waits(const Transit& transit, base::Instant now);
    void wait_for_route(Transit& transit, base::Instant now);
    bool wait_behind_messages(Transit& transit, const Decision& decision, base::Instant now);
    void bind_waiting(WaitingQueue::Entry& entry, base::Instant now);
    bool wait_for_return(Transit& transit, Refusal refusal, base::Instant now);
    void send_job(Transit& job, const MachineEntry& machine, TerminalId worker,
                  base::Instant now) override;
    void refuse_job(Transit& job, Refusal refusal, const base::Reason& why,
                    base::Instant now) override;
    void drop_job(const Transit& job, Refusal refusal, base::Instant now) override;
    Receiver choose_receiver(Transit& answer, base::Instant now) override;
    bool deliver_answer(Transit& answer, TerminalId terminal, const CanTake& can_take,
                        base::Instant now) override;
    Path protected_path_to(const MachineEntry& machine, base::Instant now) override;
    void ask_for_work(TerminalId client, base::Instant now) override;
    void report_carried(base::Instant now);
    const AccessCheck& access() const override { return access_; }

    const Options& options_;
    ConnectionTable& connections_;
    NeighbourTable& neighbours_;
    Paths& paths_;
    Calls& calls_;
    const Availability& availability_;
    const services::Attachments& attachments_;
    OwnServices own_services_;
    Counters counters_;
    Passage passage_;
    Destinations destinations_;
    Transmitter transmitter_;
    FlowControl flow_;
    RouteWait waiting_;
    JobOutbox outbox_{options_.terminal, neighbours_, flow_};
    base::Instant report_carried_at_ = base::never;
    AnswerWatch answer_watch_;
    AddressCheck addresses_;
    AccessCheck access_;
    Confinement confinement_{options_};
    Refuser refuser_;
    std::shared_ptr<base::Bytes> repaired_body_;  // of the last envelope that had nil keys
    Backlogs backlogs_{options_.terminal, connections_};
    Discards discards_{options_, counters_, refuser_.record().log(), backlogs_, *this};
    Delivery delivery_{options_,     connections_, destinations_, availability_,
                       calls_.log(), counters_,    discards_,     *this};
    base::Bytes tagged_;                           // a small message with its tag, or its beginning
    const envelope::FlowTag* arriving_ = nullptr;  // of the message that is on the shortcut
    const envelope::Frame* arriving_frame_ = nullptr;  // the same, with that tag
    MessageRun run_;
    base::Bytes source_head_;  // of the envelope that the shortcut adds a source to
    Decision by_policy_;       // for the envelope that is on the shortcut
};

}  // namespace jetway::router
