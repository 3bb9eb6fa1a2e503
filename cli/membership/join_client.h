// Asks the issuer of a token for a certificate (docs/protocol.md, "ENROLL"). Blocking.
#pragma once

#include <string>

#include "base/time.h"
#include "protocols/enrollment/message.h"
#include "protocols/enrollment/token.h"
#include "runtime/transport/proxy.h"

namespace jetway::cli {

// The cause of the errors of ask_to_join() after which the same request may succeed.
inline constexpr const char* issuer_unavailable = "issuer-unavailable";
// The cause of an error if an issuer has answered with another `ca.pem`.
inline constexpr const char* issuer_has_other_ca = "other-ca";

// Tries the token's addresses a second apart. It sends `request` only to the issuer or its standby,
// with a certificate from the token's CA, and only if the clocks allow a link. The answer has `machine`, `certificate` and `ca`.
base::Result<enrollment::Message> ask_to_join(const enrollment::Token& token,
                                              const enrollment::Message& request,
                                              const transport::ProxySettings& proxy);

// Checks that the token's issuer answers at an address of this machine. It sends no secret.
base::Result<void> probe_issuer(const enrollment::Token& token, const base::Address& address,
                                base::Duration timeout);

}  // namespace jetway::cli
