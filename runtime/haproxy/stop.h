// Stops the HAProxy of a folder, also one that is just starting or reloading. Such a master process
// has no socket for a moment, and can lose a signal.
#pragma once

#include "base/result.h"
#include "faces/ingress/config_writer.h"

namespace jetway::haproxy {

// Takes the lock that all processes of a detached HAProxy hold. Child processes inherit the
// descriptor, and the caller closes it. Error EWOULDBLOCK if such a HAProxy runs.
base::Result<int> take_lock(const ingress::Folder& folder);
bool is_locked(const ingress::Folder& folder);

// Blocks until HAProxy has ended. Requests in flight get 2 seconds. Errors: `no-haproxy` if none
// runs, EPERM, and ETIMEDOUT.
base::Result<void> stop(const ingress::Folder& folder);

}  // namespace jetway::haproxy
