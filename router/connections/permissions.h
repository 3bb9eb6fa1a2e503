// Permissions: what the deployment allows at this router. They say who may connect at a local
// terminal, which names may be attached there, where clients may send, and who may change the
// router.
//
// The functions why_not_… return the reason for a refusal, which is sent to the client, or nothing
// if the action is allowed. Users and groups are numbers here. The daemon looks up their names, and
// reads tokens from files.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/cause.h"
#include "base/shared_list.h"
#include "router/connections/arrival.h"

namespace jetway::router {

// The rules of one local terminal. A missing rule allows everything.
struct TerminalRules {
    std::string token;                               // HELLO must contain it, unless it is empty
    std::optional<std::vector<std::string>> attach;  // patterns of names
    std::optional<std::vector<std::string>> send;    // patterns of addresses
    // At a Unix socket, the client must be one of these users or in one of these groups. If only
    // one list is given, it decides alone.
    std::optional<std::vector<std::uint32_t>> users;
    std::optional<std::vector<std::uint32_t>> groups;

    friend bool operator==(const TerminalRules&, const TerminalRules&) = default;
};

struct LocalTerminal {
    std::string name;  // in the deployment; empty for the default terminal
    TerminalRules rules;

    friend bool operator==(const LocalTerminal&, const LocalTerminal&) = default;
};

// The rules of the local terminal where somebody has connected, or nullptr if there are none.
const TerminalRules* rules_for(const std::vector<LocalTerminal>& locals, const Arrival& who);

// The reason for a refusal, or nothing if the action is allowed.
using Refused = std::optional<base::Reason>;

inline base::Reason about_reply_to(const base::Reason& why) {
    return {"replyTo: " + why.text, why.cause};
}

// These three functions check the rules of a terminal. Don't call them for services inside this
// program, since the rules don't apply to them.

// The reason doesn't tell whether the token was wrong or missing.
Refused why_not_connect(const TerminalRules& rules, const Arrival& arrival, std::string_view token);
Refused why_not_attach(const TerminalRules& rules, std::string_view name);

// `destination` is the address that the client wrote. `home` is this machine: `router`, `echo` and
// `client-…` without a machine mean those of this machine.
bool may_send(const TerminalRules& rules, std::string_view destination, std::string_view home);
std::string not_sent_to(std::string_view destination);  // the reason when that is false

// Who may change the router, for example drain it.
struct ControlRights {
    std::vector<std::uint32_t> users{0};   // root, and the user that the router runs as
    std::optional<std::uint32_t> group;    // `control_group`
    base::SharedList<std::string> remote;  // other machines (`admin.remote`)

    friend bool operator==(const ControlRights&, const ControlRights&) = default;
};

// For a request from a client of this router.
Refused why_not_control(const ControlRights& rights, const Arrival& arrival);
// For a request from another machine, which came over the link at `arrival`. The machine in
// `source` has checked who asked. We rely on the routers in between not to change `source`.
Refused why_not_control_from(const ControlRights& rights, const Arrival& arrival,
                             std::string_view source);

}  // namespace jetway::router
