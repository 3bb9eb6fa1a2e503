// Reads a deployment file for the verbs.
#pragma once

#include <optional>
#include <string>

#include "config/deployment.h"

namespace jetway::cli {

// Prints each problem to stderr, with `level` before its text.
void print_problems(const std::vector<config::Problem>& problems, const std::string& file,
                    const std::string& level);

// If the file has problems, it prints all of them to stderr, sets `exit_code` to 3, and returns
// nothing.
std::optional<config::Deployment> read_deployment(const std::string& file, int& exit_code);

// The same for `verb`, which runs or simulates the machines that the file lists. A file that has
// only `*` gives a message and the exit code 2.
std::optional<config::Deployment> read_listed_machines(const std::string& verb,
                                                       const std::string& file, int& exit_code);

}  // namespace jetway::cli
