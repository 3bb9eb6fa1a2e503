#include "cli/help/subcommand_finder.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <map>
#include <span>

#include "base/near_miss.h"
#include "cli/help/command_tree.h"

namespace jetway::cli {

namespace {

struct Guess {
    std::string_view words;  // what other tools call it, each between blanks
    std::string_view advice;
};

constexpr auto guesses = std::to_array<Guess>({
    {" pub ", "use `jetway publish`"},
    {" sub ", "use `jetway subscribe`"},
    {" req call rpc ", "use `jetway request`"},
    {" reply respond worker ", "use `jetway serve`"},
    {" version ", "use `jetway --version`, or `jetway members` for all machines"},
    {" log logs tail ",
     "`jetway events` follows a router, and `journalctl -u jetway` has the log of an installed "
     "one"},
    {" ls list ps catalog ", "use `jetway services`, `jetway members` or `jetway topics`"},
    {" peers nodes machines hosts ", "use `jetway members` or `jetway neighbours`"},
    {" start server daemon ", "`jetway run` starts a router, and `jetway up` a whole mesh"},
    {" stop down restart reload ",
     "give that word to `systemctl` for the unit `jetway`, or send a signal to `jetway run`"},
    {" login enroll ", "use `jetway join`"},
    {" leave logout ", "use `jetway revoke` at the issuer, and `jetway uninstall` here"},
    {" info ", "use `jetway status`"},
    {" stats metrics monitor ", "use `jetway top` or `jetway statistics`"},
    {" validate lint ", "use `jetway check`"},
    {" traceroute netcheck ", "use `jetway trace` or `jetway doctor`"},
    {" shell console repl ", "use `jetway debug`"},
    {" expose ", "use `jetway register`"},
    {" port-forward tunnel proxy ", "use `jetway forward`"},
    {" upgrade update ", "run `jetway install` from the new program"},
});

base::Error no_subcommand(const std::string& word, const std::vector<std::string_view>& names) {
    const auto guess = std::ranges::find_if(guesses, [&word](const Guess& one) {
        return one.words.find(" " + word + " ") != std::string_view::npos;
    });
    const std::string advice =
        guess != guesses.end() ? ": " + std::string(guess->advice) : base::suggestion(word, names);
    return {"usage", "there is no subcommand `" + word + "`" +
                         (advice.empty() ? ": `jetway help --all` lists them" : advice)};
}

// Whether the words are options of that subcommand, or of one below it, each with its value.
bool are_options_of(const CLI::App& subcommand, std::span<const std::string> words) {
    std::map<std::string, bool> has_value;
    for (const Command& command : all_commands(subcommand)) {
        for (const CLI::Option* option : command.options) {
            for (const std::string& name : names_of(*option)) {
                has_value[name] = option->get_items_expected_min() > 0;
            }
        }
    }
    std::size_t at = 0;
    while (at < words.size()) {
        const auto found = has_value.find(words[at].substr(0, words[at].find('=')));
        if (found == has_value.end()) {
            return false;
        }
        at += found->second && found->first == words[at] ? 2U : 1U;
    }
    return at == words.size();
}

}  // namespace

base::Result<std::vector<std::string>> with_subcommand_first(const CLI::App& app,
                                                             std::vector<std::string> arguments) {
    std::vector<std::string_view> names;
    for (const CLI::App* subcommand : app.get_subcommands([](const CLI::App*) { return true; })) {
        names.emplace_back(subcommand->get_name());
    }
    for (auto word = arguments.begin(); word != arguments.end(); ++word) {
        const bool is_known = std::ranges::find(names, *word) != names.end();
        if (is_known && are_options_of(*app.get_subcommand(*word), {arguments.begin(), word})) {
            // At the end, an option that takes a list can't take the subcommand's arguments.
            std::rotate(arguments.begin(), word, std::find(word, arguments.end(), "--"));
            break;
        }
        if (word == arguments.begin() && !word->starts_with('-')) {
            return no_subcommand(*word, names);
        }
    }
    return arguments;
}

}  // namespace jetway::cli
