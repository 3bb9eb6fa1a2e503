// Who may see the keys, values and filters of a topic's name in the answer to `topics`: only those
// who may subscribe to it. These functions judge the users of this machine.
#pragma once

#include <algorithm>
#include <string_view>

#include "router/connections/client_admission.h"

namespace jetway::router {

// The argument of `topics` with which a router says that its asker may not see them.
inline constexpr std::string_view hide_keys = "hideKeys";

// `rules` may be null. An empty `name` stands for all names, as far as only this router can judge
// them. The router that answers applies the rules that all machines share.
inline bool may_see_keys(const Options& options, const TerminalRules* rules,
                         std::string_view name) {
    if (name.empty()) {
        return (rules == nullptr || !rules->limits_destinations()) &&
               std::ranges::all_of(options.access.rules, &envelope::AccessRule::is_shared);
    }
    return (rules == nullptr || may_send(*rules, name, options.machine)) &&
           options.access.may_call(name, options.machine);
}

// For a client of HTTP or 9P. Its user must be one of this machine, and get in at the router's own
// socket without a token.
inline bool may_visitor_see_keys(const Options& options, const Arrival& who,
                                 std::string_view name) {
    const base::Result<ClientRules> rules = admit_client(
        options, {.peer_address = who.peer_address, .user = who.user, .tcp_user = who.tcp_user});
    return is_of_this_machine(who) && rules && may_see_keys(options, rules->get(), name);
}

}  // namespace jetway::router
