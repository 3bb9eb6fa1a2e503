#include "router/outbox/verdict.h"

#include <algorithm>

#include "router/connections/counters.h"

namespace jetway::router::outbox {

using Kind = envelope::Fate::Kind;

namespace {

bool is_one_of(std::string_view code, std::initializer_list<std::string_view> codes) {
    return std::ranges::count(codes, code) > 0;
}

// A handler passes on the errors of its own calls, and those say nothing about the message. A server
// that wants other credentials, or has lost its route, would refuse a whole backlog in a moment.
bool may_pass(std::string_view code) {
    return std::ranges::count(refusal_codes, code) > 0 ||
           is_one_of(code, {"failed", "cancelled", "closed", "no-router", "not-stored"}) ||
           (code.starts_with("http-") && !is_one_of(code, {"http-400", "http-409", "http-410",
                                                           "http-413", "http-415", "http-422"}));
}

}  // namespace

Verdict verdict_on(const envelope::Fate& fate) {
    if (!fate.has_error()) {
        return fate.kind == Kind::handled ? Verdict::handled : Verdict::absence;
    }
    const envelope::ErrorFields& error = *fate.error;
    if (error.cause == base::cause::answer_lost) {
        return Verdict::failure;
    }
    if (!error.has_begun && is_one_of(error.code, {"no-route", "no-instance", "overloaded",
                                                   "forbidden", "hop-limit"})) {
        return Verdict::absence;
    }
    const bool is_unfit =
        !error.has_begun && is_one_of(error.code, {"too-large", "bad-envelope", "unsupported"});
    return may_pass(error.code) && !is_unfit ? Verdict::failure : Verdict::hopeless;
}

bool may_have_run(const envelope::Fate& fate) {
    return fate.has_error() ? !fate.error->is_not_run : fate.kind != Kind::released;
}

}  // namespace jetway::router::outbox
