// Inflows: the flows that end at this machine. It lets only the next message of each one pass,
// remembers which program has got it, and sends receipts (docs/protocol.md, "Flows").
//
//   a program            then its messages
//   reports PROGRESS     are handled, have failed, or are released
//   says GOODBYE         are released, unless they have begun
//   vanishes             are in doubt for a while. If it doesn't continue its session by then, those
//                        fail that it may have begun, and the others are released
//
// Promises: no number is delivered twice. A release closes its flow, so that no later message of the
// flow overtakes it. No message is released unmarked if a handler may have begun it.
// Left to Forwarder: choosing the instance, and writing the message to it.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "router/connections/connection.h"
#include "router/connections/options.h"
#include "router/delivery/share.h"
#include "router/table/route_table.h"

namespace jetway::router {

struct Inflow {
    envelope::FlowId id = 0;
    std::string source{};  // empty if only a program has spoken of the flow yet
    std::string destination{};
    bool is_protected = false;
    bool is_local = false;
    envelope::FlowNumber next = 1;  // 0 while a program may still restore the flow
    envelope::SharedError closed{};
    bool is_awaited = false;  // these three are as in envelope::Receipt
    bool is_restored = false;
    bool is_unknown = false;
    bool is_shared = false;
    std::vector<std::string> services{};  // by part
    std::vector<Share> shares{};
    std::map<std::uint64_t, envelope::Fate> history{};  // that the first router may not have heard

    // The rest isn't handed over.
    std::vector<envelope::Fate> news{};
    std::optional<std::uint8_t> gap{};         // for the next receipt
    std::optional<std::uint8_t> last_round{};  // of the latest gap
    bool is_deciding = false;                  // nothing has become of the latest message yet
    bool owes_history = false;
    bool owes_receipt = false;
    base::Instant used_at{};
};

class Inflows {
public:
    using Send = std::function<void(const Inflow&, const envelope::Receipt&, base::Instant)>;
    // Messages of one service that a program has taken with it.
    struct Loss {
        std::string service;
        std::uint64_t failed = 0;
        std::uint64_t released = 0;
    };

    // All of these must outlive this object.
    Inflows(const Options& options, ConnectionTable& connections, const RouteTable& table,
            Send send)
        : options_(options), connections_(connections), table_(table), send_(std::move(send)) {}

    // Returns the flow of an envelope, or nullptr if it may not use that flow or there is no room.
    Inflow* flow_of(const envelope::FlowTag& tag, std::string_view source,
                    std::string_view destination, bool is_protected, base::Instant now);
    // The same for the shortcut. It changes nothing, and returns only a flow that expects this number.
    Inflow* expecting(const envelope::FlowTag& tag, std::string_view source, bool is_protected);
    Inflow& local_flow(envelope::FlowId id, std::string_view source, base::Instant now);
    void forget(envelope::FlowId id);
    // Returns true if the message is the next one. on_delivering() or settle() must follow then.
    bool admit(Inflow& flow, const envelope::FlowTag& tag, base::Instant now);
    void on_probe(Inflow& flow, const envelope::FlowTag& tag, const envelope::Probe& probe,
                  base::Instant now);

    // Call it just before the latest message of the flow is queued for `client`. Returns the flag
    // that its frame needs.
    std::uint8_t on_delivering(Inflow& flow, Connection& client, const std::string& service,
                               bool wants_answer, base::Instant now);
    // Does the same as admit() and on_delivering(), if nothing has happened since they were called for
    // the previous message, and that has gone to a program with flows.
    void on_delivering_next(Inflow& flow, Connection& client) {
        client.forwarding.flows.latest_number = flow.next++;
        ++latest_run_->count;
    }
    // For a message that no program has.
    void settle(envelope::FlowId id, const envelope::Fate& fate, base::Instant now);
    // No instance can take the latest message.
    void refuse_rest(envelope::FlowId id, const envelope::ErrorFields& why, bool is_awaited,
                     base::Instant now);
    // Returns true if that program has the hairpin. settle() must follow then.
    bool take_answered(const Connection& client, const envelope::AnswerLink& link);

    void on_progress(const Connection& client, const envelope::Progress& progress,
                     base::Instant now);
    // Both return what is lost with programs.
    std::vector<Loss> on_ended(const Connection& client, bool has_said_goodbye, base::Instant now);
    std::vector<Loss> review(base::Instant now);
    // How many messages for this service the program has, or may have.
    std::uint64_t open_at(std::uint64_t client, std::string_view service) const;

    void send_receipts(base::Instant now);
    // A flow from this machine must hear that it is closed before its next message.
    void send_local_receipts(base::Instant now);
    void hurry(base::Instant now) { send_at_ = owing_.empty() ? send_at_ : now; }
    base::Instant next_receipt() const { return send_at_; }
    base::Instant next_review() const { return review_at_; }
    Inflow* find(envelope::FlowId id);
    const std::map<envelope::FlowId, Inflow>& all() const { return flows_; }

    void on_started(base::Instant now) { started_at_ = now; }
    // Takes over the flows of the router with this incarnation.
    void restore(std::vector<Inflow> flows, std::uint64_t incarnation, base::Instant now);

private:
    struct Receiver {
        std::set<envelope::FlowId> flows;
        std::uint64_t ahead = 1;
        base::Instant away_until = base::never;
        bool is_exact = false;            // its last PROGRESS has surely arrived
        bool has_left_unwatched = false;  // during a restart, so nobody knows how far it has got
    };

    bool is_for_this_router(envelope::FlowId id) const;
    Inflow* add(envelope::FlowId id, base::Instant now);
    bool count_source(std::string_view source);
    bool is_in_doubt(const Inflow& flow) const;
    void mark_shared(Inflow& flow, base::Instant now);
    void owe_receipt(Inflow& flow, base::Instant at);
    void note_gap(Inflow& flow, std::uint8_t round, base::Instant now);
    void record(Inflow& flow, const envelope::Fate& fate, base::Instant now);
    std::uint64_t record_all(Inflow& flow, const std::vector<Share::Range>& ranges,
                             envelope::Fate fate, base::Instant now);
    void close(Inflow& flow, base::Instant now);
    void apply(Inflow& flow, Share& share, const Connection& client,
               const envelope::Progress::Flow& report, base::Instant now);
    void restore_from(const Connection& client, const envelope::Progress::Flow& report,
                      base::Instant now);
    void resume(Receiver& receiver, std::uint64_t client, const envelope::Progress& progress,
                base::Instant now);
    std::vector<Loss> give_up(std::uint64_t client, base::Instant now);
    void send_receipt(Inflow& flow, base::Instant now);
    void forget_unused(base::Duration unused_for, base::Instant now);

    const Options& options_;
    ConnectionTable& connections_;
    const RouteTable& table_;
    Send send_;
    std::map<envelope::FlowId, Inflow> flows_;
    Inflow* latest_ = nullptr;
    Share::Run* latest_run_ = nullptr;  // of the latest call of on_delivering()
    std::map<std::string, std::size_t, std::less<>> counts_;  // of flows, by machine
    std::map<std::uint64_t, Receiver> receivers_;             // by client number
    std::set<envelope::FlowId> unrestored_;
    std::vector<envelope::FlowId> owing_;
    std::optional<std::uint16_t> predecessor_;
    std::uint64_t runs_ = 0;
    base::Instant started_at_{};
    base::Instant send_at_ = base::never;
    base::Instant review_at_ = base::never;
    base::Instant swept_at_ = base::Instant::min();
};

}  // namespace jetway::router
