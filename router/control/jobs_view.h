// A router lists its jobs in the answer to `pools`, if the request has the flag `jobs`.
#pragma once

#include "envelope/json.h"
#include "router/control/answers.h"

namespace jetway::router {

// Returns `jobs`, `jobsLeftOut` and `attempts`. An empty `service` stands for all pools.
envelope::Json jobs_json(const RouterState& router, std::string_view service);

}  // namespace jetway::router
