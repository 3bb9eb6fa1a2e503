// Signs a revocation, gives it to a router of the mesh, and notes it in the CA's folder.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/mesh_facts.h"
#include "envelope/records.h"
#include "runtime/client/control.h"
#include "runtime/io/tls/certificate.h"

namespace jetway::cli {

struct RevocationOrder {
    static constexpr std::size_t keys_max = envelope::Revocation::keys_max - 1;  // and the expiry

    envelope::Revocation revocation{};       // without its statement and signature
    std::vector<io::Certificate> covered{};  // those that the CA's folder has
    base::Duration lifetime{};               // `security.lifetime`; with 0, it never expires
    bool covers_ephemeral = false;
    std::int64_t kept_until = 0;  // the earliest expiry, in seconds since 1970
};

// When it succeeds, the router has stored the revocation, and passes it on.
base::Result<void> issue_revocation(client::Client& router, const std::string& folder,
                                    const RevocationOrder& order, base::Duration timeout);

// The same in two steps, for an order that needs no router. The issuer's router publishes a stored
// revocation itself when it starts.
base::Result<envelope::Revocation> store_revocation(const std::string& folder,
                                                    const RevocationOrder& order);
base::Result<void> publish_revocation(client::Client& router,
                                      const envelope::Revocation& revocation,
                                      base::Duration timeout);

// Returns false if the router keeps its link to the machine. Links end within a turn of its loop.
bool wait_until_unlinked(client::Runtime& runtime, client::Client& router,
                         const std::string& machine, base::Duration timeout);

// Clears the policies that revoked machines had set by command, and names them in sentences that
// begin with `author`. `before` is from before the revocation.
base::Result<void> clear_policies_of(client::Client& router, const base::Result<MeshFacts>& before,
                                     const std::function<bool(const std::string&)>& is_revoked,
                                     const std::string& author, base::Duration timeout);

}  // namespace jetway::cli
