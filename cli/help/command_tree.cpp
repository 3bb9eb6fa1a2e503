#include "cli/help/command_tree.h"

#include <CLI/CLI.hpp>
#include <sstream>

#include "base/words.h"

namespace jetway::cli {

namespace {

// The options of `app`, and those of its groups, which CLI11 keeps as verbs without a name.
void add_options(const CLI::App& app, Command& to) {
    for (const CLI::Option* option : app.get_options([](const CLI::Option* one) {
             return !one->get_positional() && !one->get_group().empty();
         })) {
        to.options.push_back(option);
    }
    for (const CLI::App* below : app.get_subcommands([](const CLI::App*) { return true; })) {
        if (below->get_name().empty()) {
            add_options(*below, to);
        } else if (!below->get_group().empty()) {
            to.verbs.push_back(below);
        }
    }
}

void add_command(const CLI::App& app, const std::string& name, std::vector<Command>& to) {
    Command command{name, &app, {}, {}};
    add_options(app, command);
    to.push_back(command);
    for (const CLI::App* verb : command.verbs) {
        add_command(*verb, (name.empty() ? "" : name + " ") + verb->get_name(), to);
    }
}

}  // namespace

std::vector<Command> all_commands(const CLI::App& app) {
    std::vector<Command> all;
    add_command(app, "", all);
    return all;
}

bool takes_value(const CLI::Option& option) {
    return option.get_type_size() != 0;
}

std::vector<std::string> choices_of(const CLI::Option& option) {
    const std::string type = option.get_type_name();  // "TEXT:{auto,text,json}"
    const std::size_t from = type.find('{');
    const std::size_t to = type.find('}');
    std::vector<std::string> choices;
    if (from != std::string::npos && to != std::string::npos) {
        std::istringstream list(type.substr(from + 1, to - from - 1));
        for (std::string choice; std::getline(list, choice, ',');) {
            choices.push_back(choice);
        }
    }
    return choices;
}

std::string value_name_of(const CLI::Option& option) {
    const std::string choices = base::joined(choices_of(option), "|");
    const std::string type = option.get_type_name();  // "UINT:INT in [1 - 1000]"
    const std::string kind = type.ends_with(":PORT") ? type : type.substr(0, type.find(':'));
    return !choices.empty() ? choices : kind == "INT" || kind == "UINT" ? "N" : kind;
}

std::vector<std::string> names_of(const CLI::Option& option) {
    std::vector<std::string> names;
    for (const std::string& name : option.get_snames()) {
        names.push_back("-" + name);
    }
    for (const std::string& name : option.get_lnames()) {
        names.push_back("--" + name);
    }
    return names;
}

}  // namespace jetway::cli
