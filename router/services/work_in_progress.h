// WorkInProgress: what the services of this machine have taken and not finished. A drain waits for it.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/time.h"

namespace jetway::services {

struct ServiceWork {
    std::uint64_t jobs = 0;
    base::Instant oldest_job = base::never;
    std::uint64_t streams = 0;
    std::vector<std::string> unreported;  // clients that have not said yet what they work on
};

// It has only the services that have work, also if they are detached.
using WorkInProgress = std::map<std::string, ServiceWork, std::less<>>;

}  // namespace jetway::services
