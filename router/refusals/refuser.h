// Refuser: refuses envelopes. It counts and logs each refusal, and sends the error envelope. It also
// sends trace reports, which go to the same addresses under the same limit.
//
// Promises: no error answers another error, goes where the access rules forbid, or exceeds
// limits.errors. An error has `notRun` only if the envelope has never left this router, or is a job
// that no worker has begun, or its flow has released it.
// If a hairpin's receiver can't be reached either, its sender gets the error, too.
// Left to others: deciding what is refused, and finding the way of the error envelope.
#pragma once

#include <functional>
#include <string_view>
#include <utility>

#include "router/calls/calls.h"
#include "router/guards/access_check.h"
#include "router/refusals/refusals.h"
#include "router/table/reachability.h"

namespace jetway::router {

// What flows want to know of a refusal. Delivery implements it.
class RefusalListener {
public:
    // `not_yet`: the first router tries the message again.
    enum class Told : std::uint8_t { nobody, sender, everybody, not_yet };

    virtual ~RefusalListener() = default;
    // True if a flow will repair the loss, or has been told of it.
    virtual bool absorbs(const Transit& transit, Refusal refusal, std::string_view why,
                         base::Instant now) = 0;
    // For a message before it enters a flow, or after it has left one. Returns who needs no error envelope.
    virtual Told on_refused(const Transit& message, Refusal refusal,
                            const envelope::ErrorFields& error, base::Instant now) = 0;
    virtual void suggest_wait(const Transit& call, envelope::ErrorFields& error) const = 0;
};

class Refuser {
public:
    using IsReachable = std::function<bool(std::string_view address, base::Instant now)>;

    // All of these must outlive this object.
    struct Parts {
        const Options& options;
        ConnectionTable& connections;
        AccessCheck& access;
        Calls& calls;
        const Reachability& machines;
        Counters& counters;
        RefusalListener& delivery;
        Calls::Outlet& outlet;
        IsReachable is_reachable;
    };
    explicit Refuser(Parts parts) : of_(std::move(parts)) {}

    // Another try could pass, so the first router of a flow repeats the call.
    static bool is_passing(Refusal refusal, const envelope::EnvelopeView& view) {
        using enum Refusal;
        return refusal == no_route || refusal == no_instance || refusal == link_lost ||
               ((refusal == overloaded || refusal == timeout) &&
                sort_of(view, false) == Sort::message);
    }
    // Makes an error say that another attempt may have run.
    static void admit_copy(envelope::ErrorFields& error);
    static bool goes_to_sender(const envelope::EnvelopeView& view, Refusal refusal) {
        return ignores_reply_to(refusal) || receiver_of_errors(view) == view.source;
    }
    // The error of a call to many names the machine that it has missed.
    static std::string address_of_copy(std::string_view destination, std::string_view machine);
    // With `echo`, the sender wants no answer, but may still hear of a refusal.
    static std::string_view receiver_of_errors(const envelope::EnvelopeView& view) {
        return view.reply_to == "echo" ? view.source : view.answer_to();
    }

    void refuse(const Transit& transit, Refusal refusal, std::string_view message,
                base::Instant now, std::string_view cause = {}) {
        refuse(transit, refusal, Ground::other, {std::string(message), cause}, of_.options.machine,
               now);
    }
    // Refuses it as `forbidden` by an access rule. The error goes to its `source`.
    void deny(const Transit& transit, const base::Reason& why, base::Instant now) {
        refuse(transit, Refusal::forbidden, Ground::access_rule, why, of_.options.machine, now);
    }
    // Refuses a message with the reason for which another router has closed its flow.
    void refuse_for(const Transit& message, const envelope::ErrorFields& why, base::Instant now) {
        refuse(message, refusal_of(why.code), Ground::other, {why.message, why.cause}, why.at, now);
    }
    // Sends the error for a message that another router has refused in its flow, and has counted.
    void send_error(const Transit& message, envelope::ErrorFields error, bool is_sender_told,
                    base::Instant now);
    // Only counts the refusal, because the envelope goes on in another way, or is a repeat.
    void drop(Refusal refusal) { ++of_.counters.refused[static_cast<std::size_t>(refusal)]; }
    // Refuses a frame that isn't an ENVELOPE: sends an error envelope to the connection itself.
    // `service` is the one that it is about; empty if there are several.
    void refuse_to(Connection& connection, Refusal refusal, std::string_view message,
                   base::Instant now, std::string_view service = {});

    void report_trace(const Transit& transit, std::string_view to, std::string_view reason,
                      base::Instant now);
    // Trace reports say how long an envelope was here. For that they need a clock; without one they
    // say 0.
    void set_clock(std::function<base::Instant()> clock) { clock_ = std::move(clock); }

    RefusalRecord& record() { return record_; }
    const RefusalRecord& record() const { return record_; }

private:
    enum class Ground : std::uint8_t { access_rule, other };

    void refuse(Transit transit, Refusal refusal, Ground ground, base::Reason why,
                std::string_view at, base::Instant now);
    void send_error(const Transit& transit, std::string_view to, const envelope::ErrorFields& error,
                    bool may_tell_sender, base::Instant now);
    std::string_view error_address(const Transit& transit, Refusal refusal, Ground ground,
                                   base::Instant now);
    void tell_sender(const Transit& hairpin, const envelope::ErrorFields& error, base::Instant now);
    bool may_answer(const Transit& transit, base::Instant now);

    Parts of_;
    RefusalRecord record_;
    std::function<base::Instant()> clock_;
};

}  // namespace jetway::router
