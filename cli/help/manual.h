// The manual pages and the completions of shells. They are made from the same tables as `--help`
// and docs/deployment.md.
#pragma once

#include <string>

#include "cli/cli11_fwd.h"

namespace jetway::cli {

// Adds the hidden verb `write-manual`, which the build runs. Add it after all other verbs.
void add_write_manual(CLI::App& app, int& exit_code);

// jetway(1)
std::string manual_page(const CLI::App& app);
// deployment.yml(5)
std::string deployment_page();

std::string bash_completion(const CLI::App& app);
std::string zsh_completion(const CLI::App& app);
std::string fish_completion(const CLI::App& app);

}  // namespace jetway::cli
