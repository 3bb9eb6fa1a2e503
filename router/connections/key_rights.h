// Who may see the keys, values and filters of a topic's name in the answer to `topics`: only those
// who may subscribe to it. These functions judge the users of this machine.
#pragma once

#include <algorithm>
#include <string_view>

#include "router/connections/options.h"
#include "router/connections/permissions.h"

namespace jetway::router {

// The argument of `topics` with which a router says that its asker may not see them.
inline constexpr std::string_view hide_keys = "hideKeys";

// `rules` may be null. An empty `name` stands for all names, as far as only this router can judge
// them. The router that answers applies the rules that all machines share.
inline bool may_see_keys(const Options& options, const TerminalRules* rules,
                         std::string_view name) {
    if (name.empty()) {
        return (rules == nullptr || !rules->send) &&
               std::ranges::all_of(options.access.rules, &envelope::AccessRule::is_shared);
    }
    return (rules == nullptr || may_send(*rules, name, options.machine)) &&
           options.access.may_call(name, options.machine);
}

// For a client of HTTP or 9P. It must be on this machine, and pass the rules of the router's own
// socket without a token.
inline bool may_visitor_see_keys(const Options& options, Arrival who, std::string_view name) {
    who.in_process = false;  // the right to write doesn't lift these rules
    const TerminalRules* rules = rules_for(options.locals, who);
    return (who.user || owner_of(who) == "address 127.0.0.1") &&
           (rules == nullptr || !why_not_connect(*rules, who, {})) &&
           may_see_keys(options, rules, name);
}

}  // namespace jetway::router
