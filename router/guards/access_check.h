// AccessCheck: applies the access rules to an envelope whose destination is decided (docs/security.md).
//
// An envelope is protected if its destination, its source or its address for answers is. Then:
//
//   from this machine   it may leave only through a tunnel or a private link, to a machine that may offer the service
//   from a tunnel       the machine there must be allowed to call the service, and the `replyTo`
//   from a link         it is refused, since any relay could have written it
#pragma once

#include <optional>
#include <string>

#include "router/connections/options.h"
#include "router/decision/decision.h"
#include "router/guards/protected_calls.h"
#include "router/transit/transit.h"

namespace jetway::router {

class AccessCheck {
public:
    // Both must outlive this object.
    AccessCheck(const Options& options, ConnectionTable& connections)
        : options_(options), connections_(connections) {}

    // Returns the reason for a refusal. Otherwise it sets `is_protected` if that is needed.
    Refused check(Transit& transit, const Destination& to, const Decision& decision);

    // The two halves of check(). The first depends only on the rules, on `trust` and `is_protected`,
    // on the addresses, and on the chosen machine. The second matches answers with requests.
    Refused apply_rules(Transit& transit, const Destination& to, const Decision& decision) const;
    Refused follow_call(const Transit& transit, const Destination& to, const Decision& decision);

    // False if the sender of the envelope must not cause an error or a report to this address.
    bool may_answer(const Transit& transit, std::string_view address) const;

    // False if an error that the notice's machine has sent itself would not end this request.
    bool may_fail(const Transit& notice, std::string_view answer_to, base::ByteView id) const;

    // True if the answer is from the machine that got the request, which may no longer offer it.
    bool is_from_former_provider(const Transit& answer, const Decision& decision) const;

    void on_new_rules(base::Instant now) { changed_at_ = now; }
    // True if a machine may have lacked the present rules at that time.
    bool has_newer_rules(base::Instant than) const {
        return than - std::chrono::minutes(1) < changed_at_;
    }

    // The same as ForwardingState's, for what this router answers itself.
    ProtectedCallers& own_callers() { return own_callers_; }
    ProtectedCalls& calls() { return calls_; }

private:
    std::string_view sender_of(const Transit& transit) const;
    Refused why_not_answer_to(std::string_view address, std::string_view sender) const;
    Refused why_not_send(const Transit& transit, const Destination& to,
                         const Decision& decision) const;
    Refused check_answer(const Transit& transit, const Connection& client);
    void note_request(const Transit& transit, const Destination& to, const Decision& decision);

    const Options& options_;
    ConnectionTable& connections_;
    ProtectedCalls calls_;
    ProtectedCallers own_callers_;
    base::Instant changed_at_ = base::Instant::min();
};

// Why this machine may not send to that destination, or connect to it. `machine` is where the
// instance is; empty if that isn't known yet.
Refused why_not_reach(const Options& options, const Destination& to, std::string_view machine,
                      bool is_answer = false);

}  // namespace jetway::router
