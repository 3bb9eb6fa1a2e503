// Asks the issuer of a token for a certificate (docs/protocol.md, "ENROLL"). Blocking.
#pragma once

#include <string>

#include "enrollment/message.h"
#include "enrollment/token.h"

namespace jetway::cli {

// Tries the token's addresses in turn. It sends `request` only to the machine that the token names,
// with a certificate from the token's CA. The answer has `machine`, `certificate` and `ca`.
base::Result<enrollment::Message> ask_to_join(const enrollment::Token& token,
                                              const enrollment::Message& request);

}  // namespace jetway::cli
