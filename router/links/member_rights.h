// The rights of a program that connects to this router with the certificate of another member. Its
// envelopes leave in this machine's name, so only this router can apply that member's access rules.
#pragma once

#include <memory>

#include "router/connections/options.h"
#include "router/links/revocations.h"
#include "router/table/route_table.h"

namespace jetway::router {

// Null without a certificate, and for one that is confined or revoked. The result borrows `options`
// and `table`, and follows their changes.
std::shared_ptr<const MemberRights> rights_of_member(const PeerCertificate& certificate,
                                                     const Revocations& revocations,
                                                     const Options& options,
                                                     const RouteTable& table);

}  // namespace jetway::router
