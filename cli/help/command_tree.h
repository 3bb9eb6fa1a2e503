// What a verb is called, and what can follow it. The manual page and the completions use it.
#pragma once

#include <string>
#include <vector>

#include "cli/cli11_fwd.h"

namespace jetway::cli {

struct Command {
    std::string name;  // "request", or "9p ls" for a verb of a verb; empty for `jetway` itself
    const CLI::App* app;
    std::vector<const CLI::App*> verbs;
    std::vector<const CLI::Option*> options;  // without positional and hidden ones
};

// `jetway` itself, then each verb in the order of the help, each followed by its own verbs.
std::vector<Command> all_commands(const CLI::App& app);

bool takes_value(const CLI::Option& option);
// The fixed values that an option takes: "auto", "text", "json". Empty if it takes others.
std::vector<std::string> choices_of(const CLI::Option& option);
// What stands for its value in the help: "N", "FILE", or "auto|text|json".
std::string value_name_of(const CLI::Option& option);
// "-c" and "--count"
std::vector<std::string> names_of(const CLI::Option& option);

}  // namespace jetway::cli
