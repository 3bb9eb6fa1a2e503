// Commands: the control requests that change a router, as lines written to `route/ctl`,
// `route/policy` and a service's `policy`.
//
//     register SERVICE ADDRESS [weight=N] [version=V]      deregister SERVICE ADDRESS
//     policy SERVICE POLICY                                health SERVICE ADDRESS up|unhealthy
//     drain SERVICE|--all                                  undrain SERVICE|--all
//
// Their arguments are in the table in router/control/control_requests.cpp. Empty lines and those that begin
// with # are skipped.
#pragma once

#include <string_view>
#include <vector>

#include "base/result.h"
#include "router/control/control_requests.h"

namespace jetway::svc {

inline constexpr std::size_t most_commands = 1'024;  // of one write

// Error EINVAL, with the line and what was expected, if any line is wrong.
base::Result<std::vector<router::ControlRequest>> read_commands(std::string_view lines);

// Lines of `SERVICE POLICY`, or of `POLICY` if a service is given.
base::Result<std::vector<router::ControlRequest>> read_policies(std::string_view lines,
                                                                std::string_view service);

}  // namespace jetway::svc
