// The usage of a verb, in its help and in errors.
#pragma once

#include <string>

#include "cli/cli11_fwd.h"
#include "cli/output.h"

namespace jetway::cli {

// "Usage: jetway 9p ls PATH [OPTIONS]"
std::string usage_of(const CLI::App& app);

// One line: "jetway status: unknown option --jsn, did you mean --json? Usage: ..."
std::string usage_error(const CLI::App& app, const CLI::Error& error);

// The same for a mistake that the verb itself has found.
ExitCode complain_usage(const std::string& verb, const std::string& what);

}  // namespace jetway::cli
