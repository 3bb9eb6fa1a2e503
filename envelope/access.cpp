#include "envelope/access.h"

#include "base/utf8.h"
#include "envelope/address.h"
#include "envelope/pattern.h"

namespace jetway::envelope {

namespace {

std::string flow_list(const std::vector<std::string>& patterns) {
    std::string text;
    for (const std::string& pattern : patterns) {
        text += (text.empty() ? "" : ", ") + pattern;
    }
    return "[" + text + "]";
}

std::string denial(std::string_view machine, std::string_view verb, std::string_view service,
                   const AccessRule& rule) {
    return std::string(machine.substr(0, max_address)) + " may not " + std::string(verb) + " `" +
           std::string(base::utf8_prefix(service, max_address)) + "` (access: " + rule.text() + ")";
}

}  // namespace

std::string AccessRule::text() const {
    return service + ": {" + (call ? "call: " + flow_list(*call) : "") +
           (call && offer ? ", " : "") + (offer ? "offer: " + flow_list(*offer) : "") + "}";
}

const AccessRule* AccessRules::find(std::string_view service) const {
    if (rules.empty() || service.empty() || service.starts_with('?') || reserved_name(service)) {
        return nullptr;
    }
    const AccessRule* first_match = nullptr;
    for (const AccessRule& rule : rules) {
        if (rule.service == service) {
            return &rule;
        }
        if (first_match == nullptr && matches(rule.service, service)) {
            first_match = &rule;
        }
    }
    return first_match;
}

bool AccessRules::may_call(std::string_view service, std::string_view machine) const {
    const AccessRule* rule = find(service);
    return rule == nullptr || !rule->call || matches_any(*rule->call, machine);
}

bool AccessRules::may_offer(std::string_view service, std::string_view machine) const {
    const AccessRule* rule = find(service);
    return rule == nullptr || !rule->offer || matches_any(*rule->offer, machine);
}

std::optional<std::string> AccessRules::why_not_call(std::string_view service,
                                                     std::string_view machine) const {
    if (may_call(service, machine)) {
        return std::nullopt;
    }
    return denial(machine, "call", service, *find(service));
}

std::optional<std::string> AccessRules::why_not_offer(std::string_view service,
                                                      std::string_view machine) const {
    if (may_offer(service, machine)) {
        return std::nullopt;
    }
    return denial(machine, "offer", service, *find(service));
}

std::string needs_tunnel(std::string_view service, std::string_view machine) {
    return std::string(machine) + " takes traffic of `" +
           std::string(base::utf8_prefix(service, max_address)) +
           "` only encrypted from end to end: give all machines the same `access` and "
           "`security.end_to_end`";
}

}  // namespace jetway::envelope
