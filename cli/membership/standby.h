// Lets the issuer's commands say whether the standby knows of their change.
#pragma once

#include "runtime/client/client.h"

namespace jetway::cli {

// Waits until the standby's copy is newer than this call, and prints the result. Returns true if it
// is, or if there is no standby.
bool confirm_at_standby(client::Client& router, base::Duration timeout);

}  // namespace jetway::cli
