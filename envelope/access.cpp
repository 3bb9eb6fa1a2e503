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
           std::string(base::utf8_prefix(service, max_address)) + "` (access: " + rule.text() +
           (rule.is_shared ? ", in mesh.yml)" : ")");
}

// The first rule whose list excludes the machine, or null.
const AccessRule* excluding(const std::array<const AccessRule*, 2>& rules,
                            std::optional<std::vector<std::string>> AccessRule::*list,
                            std::string_view machine) {
    for (const AccessRule* rule : rules) {
        if (rule != nullptr && rule->*list && !matches_any(*(rule->*list), machine)) {
            return rule;
        }
    }
    return nullptr;
}

}  // namespace

std::string AccessRule::text() const {
    return service + ": {" + (call ? "call: " + flow_list(*call) : "") +
           (call && offer ? ", " : "") + (offer ? "offer: " + flow_list(*offer) : "") + "}";
}

std::array<const AccessRule*, 2> AccessRules::find_both(std::string_view service) const {
    std::array<const AccessRule*, 2> found{};
    if (rules.empty() || service.empty() || service.starts_with('?') || reserved_name(service)) {
        return found;
    }
    for (const AccessRule& rule : rules) {
        const AccessRule*& of_file = found[rule.is_shared ? 0 : 1];
        if (rule.service == service || (of_file == nullptr && matches(rule.service, service))) {
            of_file = &rule;
        }
    }
    return found;
}

const AccessRule* AccessRules::find(std::string_view service) const {
    const auto [shared, own] = find_both(service);
    return shared != nullptr && (shared->offer || own == nullptr || !own->offer) ? shared : own;
}

bool AccessRules::may_call(std::string_view service, std::string_view machine) const {
    return excluding(find_both(service), &AccessRule::call, machine) == nullptr;
}

bool AccessRules::may_offer(std::string_view service, std::string_view machine) const {
    return excluding(find_both(service), &AccessRule::offer, machine) == nullptr;
}

std::optional<std::string> AccessRules::why_not_call(std::string_view service,
                                                     std::string_view machine) const {
    const AccessRule* rule = excluding(find_both(service), &AccessRule::call, machine);
    if (rule == nullptr) {
        return std::nullopt;
    }
    return why_locked.empty() ? denial(machine, "call", service, *rule) : why_locked;
}

std::optional<std::string> AccessRules::why_not_offer(std::string_view service,
                                                      std::string_view machine) const {
    const AccessRule* rule = excluding(find_both(service), &AccessRule::offer, machine);
    if (rule == nullptr) {
        return std::nullopt;
    }
    return denial(machine, "offer", service, *rule);
}

std::string needs_tunnel(std::string_view service, std::string_view machine) {
    return std::string(machine) + " takes traffic of `" +
           std::string(base::utf8_prefix(service, max_address)) +
           "` only encrypted from end to end: give all machines the same `access` and "
           "`security.end_to_end`. `jetway config` shows the rules of a machine";
}

}  // namespace jetway::envelope
