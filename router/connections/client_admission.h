// Decides who gets in at a listener for programs, debug sessions, HTTP, 9P or forwards, and with
// which rights. docs/security.md has the result for each listener as a table.
//
//     the listener has `users`, `groups` or a token   they decide alone
//     the listener is open to everybody               all rights
//     a trusted account of this machine               all rights
//     a member's certificate                          that member's rights
//     another account, at the system's router         it may call, but not offer or publish
//     anybody else                                    refused
#pragma once

#include <memory>

#include "base/result.h"
#include "router/connections/options.h"
#include "router/connections/permissions.h"

namespace jetway::router {

// The rules that limit a client from now on. Null if there are none.
using ClientRules = std::shared_ptr<const TerminalRules>;

// `member` is null unless the client has shown the certificate of an unconfined and unrevoked
// member. Error: `forbidden`, with the remedy.
base::Result<ClientRules> admit_client(const Options& options, const Arrival& who,
                                       std::shared_ptr<const MemberRights> member = nullptr);

// Why a client of this machine isn't one of the trusted accounts, and how it can become one.
Refused why_not_trusted(const LocalAccounts& accounts, const Arrival& who);

}  // namespace jetway::router
