// The file in which a router leaves its router::Handover for the next one.
#pragma once

#include <string>

#include "router/router.h"

namespace jetway::daemon {

base::Result<void> save_handover(const std::string& path, router::Handover& handover);
// Gives the router what the file has, and removes the file, since it is right only once.
// A missing file is no error.
base::Result<void> load_handover(const std::string& path, router::Router& router,
                                 base::Instant now);

}  // namespace jetway::daemon
