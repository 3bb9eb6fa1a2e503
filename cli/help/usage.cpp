#include "cli/help/usage.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <vector>

#include "base/near_miss.h"
#include "faces/console/text.h"
#include "faces/console/verbs.h"
#include "protocols/enrollment/token.h"

namespace jetway::cli {

namespace {

// "jetway 9p ls"
std::string name_of(const CLI::App& app) {
    const CLI::App* parent = app.get_parent();
    return (parent == nullptr ? "" : name_of(*parent) + " ") + app.get_name();
}

// The verb that was being read when the error came.
const CLI::App& last_verb(const CLI::App& app) {
    const std::vector<CLI::App*> verbs = app.get_subcommands();
    return verbs.empty() ? app : last_verb(*verbs.back());
}

std::string unknown(const CLI::App& verb, const std::string& word) {
    if (!word.starts_with("-")) {
        const CLI::Option* command = verb.get_option_no_throw("--exec");
        return "unexpected argument `" + word + "`" +
               (command != nullptr && command->count() > 0
                    ? ": put the whole command of --exec in quotes"
                    : "");
    }
    std::vector<std::string> names;
    for (const CLI::Option* option : verb.get_options()) {
        for (const std::string& name : option->get_lnames()) {
            names.push_back("--" + name);
        }
    }
    auto meant = base::near_miss(word, {names.begin(), names.end()});
    const auto longer = std::ranges::find_if(
        names, [&word](const std::string& name) { return name.starts_with(word + "-"); });
    if (!meant && longer != names.end()) {
        meant = *longer;
    }
    return "unknown option " + word + (meant ? ", did you mean " + *meant + "?" : "");
}

}  // namespace

std::string usage_of(const CLI::App& app) {
    std::string usage = "Usage: " + name_of(app);
    if (app.get_name() == "agent") {
        return usage + " [OPTIONS] [-- COMMAND...]";
    }
    if (const console::Verb* verb = console::find_verb(app.get_name()); verb != nullptr) {
        usage += verb->words.empty() ? "" : " " + verb->words;
    } else {
        for (const CLI::Option* option :
             app.get_options([](const CLI::Option* one) { return one->get_positional(); })) {
            const std::string word =
                option->get_name(true) + (option->get_expected_max() > 1 ? "..." : "");
            usage += option->get_required() ? " " + word : " [" + word + "]";
        }
    }
    const bool has_verbs =  // a verb without a name is a group of options
        !app.get_subcommands([](const CLI::App* one) { return !one->get_name().empty(); }).empty();
    return usage + (has_verbs ? " SUBCOMMAND [OPTIONS]" : " [OPTIONS]");
}

std::string usage_error(const CLI::App& app, const CLI::Error& error) {
    const CLI::App& verb = last_verb(app);
    const std::vector<std::string> rest = app.remaining(true);
    const bool is_extra = error.get_exit_code() == static_cast<int>(CLI::ExitCodes::ExtrasError);
    const std::string what = is_extra && !rest.empty()
                                 ? unknown(verb, rest.front().substr(0, rest.front().find('\0')))
                                 : std::string(error.what());
    return name_of(verb) + ": " + enrollment::without_tokens(what) +
           (what.ends_with('?') ? " " : ". ") + usage_of(verb) + "\n";
}

ExitCode complain_usage(const std::string& verb, const std::string& what) {
    const std::string line =
        "jetway " + verb + ": " + console::printable(enrollment::without_tokens(what)) +
        (what.ends_with('?') ? " " : ". ") + "`jetway help " + verb + "` shows more\n";
    std::fwrite(line.data(), 1, line.size(), stderr);
    return exit_usage;
}

}  // namespace jetway::cli
