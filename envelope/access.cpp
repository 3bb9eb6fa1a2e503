#include "envelope/access.h"

#include <algorithm>

#include "base/utf8.h"
#include "envelope/address.h"
#include "envelope/claims.h"
#include "envelope/pattern.h"

namespace jetway::envelope {

namespace {

base::Reason denial(std::string_view machine, std::string_view verb, std::string_view service,
                    const AccessRule& rule) {
    return {std::string(machine.substr(0, max_address)) + " may not " + std::string(verb) + " `" +
                std::string(base::utf8_prefix(service, max_address)) + "` (access: " + rule.text() +
                (rule.is_shared ? ", in mesh.yml)" : ")"),
            base::cause::access_rule};
}

bool lists_machine(const std::vector<std::string>& list, std::string_view machine,
                   const RoleLookup& roles) {
    return std::ranges::any_of(list, [&](const std::string& entry) {
        const std::string_view role = role_of_entry(entry);
        return role.empty() ? matches(entry, machine) : roles.has && roles.has(machine, role);
    });
}

bool can_have_rule(std::string_view service) {
    return !service.empty() && !service.starts_with('?') && !reserved_name(service);
}

// The machine's limits if they exclude the service, or null.
const Limits* limiting(const AccessRules& access, std::vector<std::string> Limits::*list,
                       std::string_view service, std::string_view machine) {
    const Limits* limits =
        access.roles.limits_of && can_have_rule(service) ? access.limits_of(machine) : nullptr;
    return limits != nullptr && !matches_any(limits->*list, service) ? limits : nullptr;
}

// The first rule whose list excludes the machine, or null.
const AccessRule* excluding(const std::array<const AccessRule*, 2>& rules,
                            std::optional<std::vector<std::string>> AccessRule::*list,
                            std::string_view machine, const RoleLookup& roles) {
    for (const AccessRule* rule : rules) {
        if (rule != nullptr && rule->*list && !lists_machine(*(rule->*list), machine, roles)) {
            return rule;
        }
    }
    return nullptr;
}

}  // namespace

RoleLookup RoleLookup::any() {
    return {[](std::string_view, std::string_view) { return true; }};
}

std::string AccessRule::text() const {
    return service + ": {" + (call ? "call: " + flow_list(*call) : "") +
           (call && offer ? ", " : "") + (offer ? "offer: " + flow_list(*offer) : "") + "}";
}

std::array<const AccessRule*, 2> AccessRules::find_both(std::string_view service) const {
    std::array<const AccessRule*, 2> found{};
    if (rules.empty() || !can_have_rule(service)) {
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
    return excluding(find_both(service), &AccessRule::call, machine, roles) == nullptr &&
           limiting(*this, &Limits::call, service, machine) == nullptr;
}

bool AccessRules::may_offer(std::string_view service, std::string_view machine) const {
    return excluding(find_both(service), &AccessRule::offer, machine, roles) == nullptr &&
           limiting(*this, &Limits::offer, service, machine) == nullptr;
}

bool AccessRules::may_offer_without_roles(std::string_view service,
                                          std::string_view machine) const {
    return excluding(find_both(service), &AccessRule::offer, machine, {}) == nullptr;
}

bool AccessRules::may_read_state(std::string_view machine) const {
    return !state_readers || lists_machine(*state_readers, machine, roles);
}

bool AccessRules::names_roles() const {
    const auto has_role = [](const std::optional<std::vector<std::string>>& list) {
        return list && std::ranges::any_of(*list, [](const std::string& entry) {
                   return !role_of_entry(entry).empty();
               });
    };
    return std::ranges::any_of(
        rules, [&](const AccessRule& rule) { return has_role(rule.call) || has_role(rule.offer); });
}

std::optional<base::Reason> AccessRules::why_not_call(std::string_view service,
                                                      std::string_view machine) const {
    if (const Limits* limits = limiting(*this, &Limits::call, service, machine)) {
        return beyond_limits(machine, *limits, "call", service);
    }
    return why_not_answer(service, machine);
}

std::optional<base::Reason> AccessRules::why_not_answer(std::string_view service,
                                                        std::string_view machine) const {
    const AccessRule* rule = excluding(find_both(service), &AccessRule::call, machine, roles);
    if (rule == nullptr) {
        return std::nullopt;
    }
    return why_locked.empty() ? denial(machine, "call", service, *rule) : why_locked;
}

std::optional<base::Reason> AccessRules::why_not_offer(std::string_view service,
                                                       std::string_view machine) const {
    if (const Limits* limits = limiting(*this, &Limits::offer, service, machine)) {
        return beyond_limits(machine, *limits, "offer", service);
    }
    const AccessRule* rule = excluding(find_both(service), &AccessRule::offer, machine, roles);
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

base::Reason beyond_limits(std::string_view machine, const Limits& limits, std::string_view verb,
                           std::string_view service) {
    return {std::string(machine) + " may not " + std::string(verb) + " `" +
                std::string(base::utf8_prefix(service, max_address)) +
                "` (its token: " + limits.text() + ")",
            base::cause::confined};
}

std::string flow_list(const std::vector<std::string>& patterns) {
    std::string text;
    for (const std::string& pattern : patterns) {
        text += (text.empty() ? "" : ", ") + pattern;
    }
    return "[" + text + "]";
}

}  // namespace jetway::envelope
