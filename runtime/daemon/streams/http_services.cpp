#include "runtime/daemon/streams/http_services.h"

#include <algorithm>
#include <array>
#include <utility>

#include "envelope/address.h"
#include "envelope/call_id.h"
#include "protocols/http/headers.h"
#include "router/table/queries.h"
#include "runtime/io/sockets/stream_pair.h"

namespace jetway::daemon {

using NotTaken = router::OwnServices::NotTaken;
using router::Refusal;

namespace {

// For the header X-Error of a response from HAProxy itself.
base::Error proxy_error(const std::string& name) {
    return name == "timeout" ? base::Error{"timeout", "the service didn't answer in time"}
           : name == "no-endpoint"
               ? base::Error{"no-instance", "no instance that is up fits this request"}
           : name == "overloaded"
               ? base::Error{"overloaded", "too many requests wait: see `breaker` in its policy"}
               : base::Error{"link-lost", "no complete answer came"};
}

// As in ingress::repeatable_rules(). HAProxy sends the same bytes in each try, so all have the mark.
bool may_proxy_repeat(const http::ClientRequest& request) {
    return request.method == "GET" || request.method == "HEAD" || request.method == "OPTIONS" ||
           std::ranges::any_of(request.fields, [](const auto& one) {
               return http::equal_ignoring_case(one.first, "idempotency-key");
           });
}

}  // namespace

HttpServices::HttpServices(Carriers& carriers, ByteStreams& streams)
    : carriers_(carriers), streams_(streams), timer_(carriers.loop(), [this] { turn(); }) {
    carriers_.router().on_http(
        [this](const router::Transit& transit, const std::string& service, std::string_view owner) {
            return take(transit, service, owner);
        });
}

HttpServices::~HttpServices() {
    carriers_.router().on_http({});
}

// The router calls this, so it must not be called from here.
std::optional<NotTaken> HttpServices::take(const router::Transit& transit,
                                           const std::string& service, std::string_view owner) {
    const envelope::EnvelopeView& envelope = transit.view;
    if (!envelope.error.empty()) {
        return NotTaken{Refusal::bad_envelope, "a service at an http:// address takes no errors"};
    }
    if (envelope.data.size() > longest) {
        return NotTaken{Refusal::too_large,
                        "a service at an http:// address takes at most 1 MiB of data"};
    }
    if (envelope.headers.size() > longest) {
        return NotTaken{Refusal::too_large,
                        "a service at an http:// address takes at most 1 MiB of headers"};
    }
    base::Result<http::ClientRequest> request = http::to_http(envelope);
    if (!request) {
        return NotTaken{Refusal::bad_envelope, request.error().detail};
    }
    if (owners_.room_of(owner, most) == 0) {
        return NotTaken{Refusal::overloaded,
                        "this router is making too many requests to services at http:// addresses"};
    }
    const bool wants_answer =
        !envelope.is_answer() && (!envelope.id.empty() || !envelope.reply_to.empty());
    const base::ByteView id = envelope.answer_id();
    const std::chrono::milliseconds own(envelope.timeout_ms);
    calls_.emplace(
        ++last_,
        Call{.service = service,
             .owner = std::string(owner),
             .answer_to = std::string(wants_answer ? envelope.answer_to() : ""),
             .answer_id = {id.begin(), id.end()},
             .request = std::move(*request),
             .timeout = own.count() > 0 ? std::min<base::Duration>(own, patience) : patience,
             .traceparent =
                 std::string(envelope::find_header(envelope.headers, tracing::header_name)),
             .unanswered_source =
                 std::string(!wants_answer || envelope.reply_to == "echo" ? envelope.source : ""),
             .report_to = transit.delivery.report_to,
             .answers_sender = wants_answer && envelope.answer_to() == envelope.source,
             .id = envelope::call_id(transit.body, envelope),
             .is_duplicate = (transit.flags & envelope::flag::possible_duplicate) != 0});
    owners_.take(owner);
    new_.push_back(last_);
    timer_.set(carriers_.loop().now());
    return std::nullopt;
}

void HttpServices::turn() {
    ended_.clear();
    for (const std::uint64_t number : std::exchange(new_, {})) {
        begin(number, calls_.at(number));
    }
}

void HttpServices::begin(std::uint64_t number, Call& call) {
    if (const router::ServiceEntry* service =
            carriers_.router().table().service(envelope::split_address(call.service).service);
        service != nullptr && service->policy->timeout > base::Duration{}) {
        call.timeout = std::min(call.timeout, service->policy->timeout);
    }
    auto ends = io::stream_pair(carriers_.loop());
    const base::Result<router::StreamUse> stream = streams_.join(
        std::move(ends.first), call.service,
        {.owner = call.owner,
         .is_authorized = true,
         .traceparent = call.traceparent,
         .is_query =
             router::is_query(call.request.method + " " + call.request.path) &&
             router::machine_for_query(carriers_.router().table(), call.service) != nullptr});
    if (!stream) {
        return answer(number, stream.error());
    }
    call.at = stream->machine;
    call.is_proxied = stream->purpose == router::StreamUse::Purpose::proxy;
    call.is_duplicate = call.is_duplicate || (call.is_proxied && may_proxy_repeat(call.request));
    http::mark_call(call.request, call.id, call.is_duplicate);
    HttpCall::Request request{.message = std::move(call.request), .body_bytes_max = longest};
    request.message.host = envelope::split_address(call.service).service;
    call.http = std::make_unique<HttpCall>(
        carriers_.loop(), std::move(request), std::move(ends.second), call.timeout,
        [this, number](const base::Result<unsigned>& status) { on_done(number, status); });
}

void HttpServices::on_done(std::uint64_t number, const base::Result<unsigned>& status) {
    if (status) {
        static constexpr std::array<std::string_view, 1> of_proxy = {ingress::instance_field};
        Call& call = calls_.at(number);
        const http::HttpHead& head = call.http->head();
        const std::string* instance =
            call.is_proxied ? head.only(ingress::instance_field) : nullptr;
        const std::string* error = call.is_proxied ? head.only("x-error") : nullptr;
        if (instance != nullptr) {
            call.at = instance->substr(0, instance->find(':'));
        } else if (error != nullptr) {
            return answer(number, proxy_error(*error));
        }
        return answer(number, http::from_http(head, call.http->body()),
                      http::headers_of(head, of_proxy));
    }
    const base::Error& why = status.error();
    if (why.code == "ETIMEDOUT") {
        answer(number, base::Error{"timeout", "the service didn't answer in time"});
    } else if (why.code == "too-large" || why.code == "no-instance" || why.code == "forbidden") {
        answer(number, why);
    } else {
        answer(number, base::Error{"link-lost", "no complete answer came: " + why.detail});
    }
}

void HttpServices::answer(std::uint64_t number, const base::Result<base::Bytes>& answer,
                          base::ByteView headers) {
    const auto found = calls_.find(number);
    Call call = std::move(found->second);
    calls_.erase(found);
    owners_.give_back(call.owner);
    if (!answer && !call.unanswered_source.empty()) {
        carriers_.router().discard(
            {.service = std::string(envelope::split_address(call.service).service),
             .source = call.unanswered_source,
             .answer_to = {},
             .code = answer.error().code,
             .message = answer.error().detail,
             .notifies = !call.report_to.is_set()},
            carriers_.loop().now());
    }
    // A hairpin that has succeeded shares the fate of its answer.
    router::ReportTo report_to;
    if (answer && call.report_to.is_set() && !call.answer_to.empty()) {
        report_to = {call.report_to.party, 0, router::ReportTo::Kind::answer};
    } else if (call.report_to.is_set()) {
        using enum envelope::Fate::Kind;
        envelope::Fate fate;
        if (!answer) {
            fate.kind = call.answers_sender ? raised : failed;
            fate.error =
                envelope::shared_error({answer.error().code, answer.error().detail,
                                        carriers_.router().options().machine, call.service});
        }
        carriers_.router().settle(call.report_to, fate, carriers_.loop().now());
    }
    if (!call.answer_to.empty()) {
        const std::string machine =
            call.at.empty() ? carriers_.router().options().machine : call.at;
        const std::string source =
            envelope::make_address(envelope::split_address(call.service).service, machine);
        // The answer can be too large, and a new access rule can end a request that is running.
        const bool has_begun =
            call.is_duplicate ||
            (!answer && call.http != nullptr &&
             (answer.error().code == "too-large" || answer.error().code == "forbidden"));
        const envelope::ErrorFields error{.code = answer ? std::string() : answer.error().code,
                                          .message = answer ? std::string() : answer.error().detail,
                                          .at = machine,
                                          .destination = call.service,
                                          .has_begun = has_begun};
        envelope::EnvelopeFields fields;
        // In a tunnel or a flow, a router may speak only for its own machine.
        const router::Options& options = carriers_.router().options();
        const envelope::Address to = envelope::split_address(call.answer_to);
        const bool may_take_either = (!options.access.empty() || options.access.roles.limits_of ||
                                      !envelope::reserved_name(to.service)) &&
                                     machine != options.machine && to.machine != options.machine;
        fields.source = may_take_either ? std::string_view() : source;
        fields.destination = call.answer_to;
        fields.in_reply_to = call.answer_id;
        fields.headers = headers;
        base::Bytes traced;
        if (!call.traceparent.empty() &&
            envelope::find_header(headers, tracing::header_name).empty()) {
            tracing::append_with_header(traced, headers, call.traceparent);
            fields.headers = traced;
        }
        if (answer) {
            fields.data = *answer;
        } else {
            fields.error = &error;
        }
        carriers_.router().originate(fields, carriers_.loop().now(), report_to);
    }
    ended_.push_back(std::move(call));  // its HttpCall may be the caller
    timer_.set(carriers_.loop().now());
}

}  // namespace jetway::daemon
