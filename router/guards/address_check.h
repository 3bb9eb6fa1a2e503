// AddressCheck: checks `source` and `replyTo` of an envelope, and adds what is missing. It also
// checks that a service has the right to send to its `destination`.
//
// No answer may go to a router, because the router could take it for a request by the service that
// answers, which may have more rights than the asker. And a request without `id` gets the `id` 0.
// So every answer has an `inReplyTo`, and nobody takes it for a request.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "router/connections/connection.h"
#include "router/connections/counters.h"
#include "router/connections/options.h"
#include "router/table/route_table.h"
#include "router/transit/transit.h"

namespace jetway::router {

// What the checks must know about the `data` of a request to a router.
struct RequestTraits {
    std::string why_too_long{};
    bool changes_router = true;
    bool is_open_to_all = false;  // every terminal may ask this of its own router
    std::optional<std::string> topic_name{};  // only for `topics`; empty for all names
};

class AddressCheck {
public:
    // Why an envelope must be refused.
    struct Wrong {
        Refusal refusal{};
        std::string_view why;  // valid until the next check
        std::string_view cause{};
    };

    // Both must outlive this object.
    AddressCheck(const Options& options, const RouteTable& table)
        : options_(options), table_(table) {}

    // Without this, every request to a router counts as a change.
    void set_request_reader(std::function<RequestTraits(base::ByteView data)> read) {
        traits_of_ = std::move(read);
    }

    // For the envelope of a service. Its source must belong to its connection. A missing one is
    // added. The envelope must be parsed, and is parsed afterwards; its new body is valid until the
    // next call. This is true for all these functions.
    std::optional<Wrong> check_source(Connection& from, Transit& transit);
    // For the envelope of a service that has a `replyTo`.
    std::optional<Wrong> check_reply_to(Transit& transit);
    // For the envelope of a service whose terminal has rules.
    std::optional<Wrong> check_destination(Connection& from, const Transit& transit);
    // For the envelope of a service to a router.
    std::optional<Wrong> check_request(const Connection& from, Transit& transit);
    // For an envelope that must come from the router at the other end of its connection.
    std::optional<Wrong> check_ends(const Connection& from, const Transit& transit) const;
    // For any envelope, because its first router may lie.
    std::optional<Wrong> check_answer_address(Transit& transit);

    // True if an envelope that has an id passes both checks with this `replyTo`.
    static bool is_good_reply_to(std::string_view address);
    // True if a client that may only call sends an answer, or has one sent to another client. It could
    // otherwise answer in the place of a service. `from` has rules.
    static bool forges_answer(const Connection& from, const envelope::EnvelopeView& view) {
        return !from.rules->why_no_offers.empty() &&
               (view.is_answer() ||
                (view.reply_to.starts_with(envelope::client_prefix) &&
                 view.reply_to != from.address && view.reply_to != from.client));
    }

private:
    Wrong because(Refusal refusal, base::Reason why) {
        why_ = std::move(why.text);
        return {refusal, why_, why.cause};
    }

    const Options& options_;
    const RouteTable& table_;
    std::function<RequestTraits(base::ByteView)> traits_of_ = [](base::ByteView) {
        return RequestTraits{};
    };
    base::Bytes with_source_;  // the envelope that check_source() has added a source to
    base::Bytes with_hidden_keys_;  // the request that check_request() has added `hideKeys` to
    base::Bytes with_id_;      // the envelope that the others have added an id to
    std::string why_;
};

}  // namespace jetway::router
