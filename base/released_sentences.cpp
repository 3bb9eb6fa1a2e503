#include "base/released_sentences.h"

#include <algorithm>
#include <array>

namespace jetway::base {

Cause cause_of_old_sentence(std::string_view why) {
    if (constexpr std::string_view start = "certificate is for "; why.starts_with(start)) {
        why.remove_prefix(start.size());
        return Cause::of(cause::wrong_certificate, why.substr(0, why.find(',')));
    }
    if (constexpr std::string_view start = "the certificate of ", end = " is revoked";
        why.starts_with(start) && why.substr(start.size()).ends_with(end)) {
        why.remove_suffix(end.size());
        return Cause::of(cause::revoked, why.substr(start.size()));
    }
    if (why.starts_with("dialled to reach")) {
        return Cause::of(cause::wrong_machine);
    }
    if (why.starts_with("our certificate was refused")) {
        return Cause::of(cause::own_certificate_refused);
    }
    if (why.find("(access: ") != std::string_view::npos) {
        return Cause::of(cause::access_rule);
    }
    if (why.ends_with(" is confined, so it may not ask other routers")) {
        return Cause::of(cause::confined_question);
    }
    if (why.find("(its token: ") != std::string_view::npos ||
        why.find(" is confined, ") != std::string_view::npos) {
        return Cause::of(cause::confined);
    }
    if (why == "that connection is gone" || why == "its caller has cancelled it" ||
        why == "its caller has ended") {
        return Cause::of(cause::caller_gone);
    }
    if (why.starts_with("certificate of ") &&
        why.find("not made by our CA") == std::string_view::npos) {
        return Cause::of(cause::invalid_certificate);
    }
    return why.starts_with("the peer gave up") ? Cause::of(cause::overload) : Cause();
}

bool is_old_refusal_of_uninvited(std::string_view why) {
    return std::ranges::any_of(
        std::array{"doesn't know this token", "unexpected request", "needs a certificate",
                   "was cancelled", " revoked", "token has expired", "been used",
                   "this is the standby"},
        [why](const char* words) { return why.find(words) != std::string_view::npos; });
}

bool is_untrusted_revocation(std::string_view why) {
    return why.starts_with("the revocation of ") &&
           why.ends_with("by a CA that this router trusts");
}

bool is_old_revocation(std::string_view why, const std::string& machine) {
    return why.ends_with("the certificate of " + machine + " is revoked");
}

bool is_old_storage_refusal(std::string_view why) {
    return why.starts_with("can't ");
}

bool is_old_link_drop(std::string_view why) {
    return why == deployment_changed;
}

bool is_old_given_up(std::string_view message) {
    return message == "the service has ended" ||
           message == "the service ended before it had an answer" ||
           message.ends_with(" ended before this was done");
}

}  // namespace jetway::base
