// Lets a member find an issuer whose address has changed. Blocking.
#pragma once

#include <string>

#include "base/result.h"
#include "protocols/enrollment/token.h"

namespace jetway::cli {

// Adds the token's addresses to a member's file, if the issuer answers there and at none of the
// member's seeds. Returns the addresses that it has added, as a text.
base::Result<std::string> follow_moved_issuer(const std::string& file,
                                              const enrollment::Token& token);

}  // namespace jetway::cli
