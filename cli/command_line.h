// Parses the command line, and runs its subcommand.
#pragma once

namespace jetway::cli {

// Returns the exit code.
int run_command_line(int argc, char** argv, const char* commit = "unknown commit");

}  // namespace jetway::cli
