// Completions for bash, zsh and fish. Each is a table of what can follow a verb.
#include <CLI/CLI.hpp>

#include "base/words.h"
#include "cli/help/command_tree.h"
#include "cli/help/manual.h"
#include "cli/verbs.h"

namespace jetway::cli {

namespace {

std::vector<std::string> names_of_verbs(const Command& command) {
    std::vector<std::string> names;
    for (const CLI::App* verb : command.verbs) {
        names.push_back(verb->get_name());
    }
    return names;
}

// The commands from the last to the first. So `9p ls` is found before `9p`, and `jetway` itself is
// the last resort.
std::vector<Command> most_exact_first(const CLI::App& app) {
    std::vector<Command> all = all_commands(app);
    return {all.rbegin(), all.rend()};
}

}  // namespace

std::string bash_completion(const CLI::App& app) {
    std::string table;
    for (const Command& command : most_exact_first(app)) {
        std::string options;
        std::string values;
        for (const CLI::Option* option : command.options) {
            const std::vector<std::string> names = names_of(*option);
            options += (options.empty() ? "" : " ") + base::joined(names, " ");
            if (const std::vector<std::string> choices = choices_of(*option); !choices.empty()) {
                values += " " + names.back() +
                          ") words=" + base::shell_word(base::joined(choices, " ")) + " ;;";
            }
        }
        table +=
            "        " + (command.name.empty() ? "" : "\"" + command.name + " \"") + "*)\n" +
            "            words=" + base::shell_word(base::joined(names_of_verbs(command), " ")) +
            "\n" + "            options=" + base::shell_word(options) + "\n" +
            (values.empty() ? "" : "            case $before in" + values + " esac\n") +
            "            ;;\n";
    }
    return "# Completion of `jetway` for bash. `jetway completion` has written it.\n"
           "_jetway() {\n"
           "    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}\n"
           "    local line=\"${COMP_WORDS[*]:1:COMP_CWORD-1} \" words options\n"
           "    case ${line#help } in\n" +
           table +
           "    esac\n"
           "    [[ $word != -* ]] || words=$options\n"
           "    COMPREPLY=($(compgen -W \"$words\" -- \"$word\"))\n"
           "}\n"
           "complete -o default -F _jetway jetway\n";
}

std::string zsh_completion(const CLI::App& app) {
    std::string table;
    for (const Command& command : most_exact_first(app)) {
        std::string verbs;
        for (const CLI::App* verb : command.verbs) {
            verbs += " " + base::shell_word(verb->get_name() + ":" + verb->get_description());
        }
        std::string options;
        std::string values;
        for (const CLI::Option* option : command.options) {
            const std::vector<std::string> names = names_of(*option);
            for (const std::string& name : names) {
                options += " " + base::shell_word(name + ":" + option->get_description());
            }
            if (const std::vector<std::string> choices = choices_of(*option); !choices.empty()) {
                values += " " + names.back() + ") verbs=(" + base::joined(choices, " ") + ") ;;";
            }
        }
        table += "    " + (command.name.empty() ? "" : "\"" + command.name + " \"") + "*)\n" +
                 "        verbs=(" + verbs + " )\n" + "        options=(" + options + " )\n" +
                 (values.empty() ? "" : "        case $words[CURRENT-1] in" + values + " esac\n") +
                 "        ;;\n";
    }
    return "#compdef jetway\n"
           "# Completion of `jetway` for zsh. `jetway completion` has written it.\n"
           "local -a verbs options\n"
           "local line=\"${words[2,CURRENT-1]} \"\n"
           "case ${line#help } in\n" +
           table +
           "esac\n"
           "if [[ $words[CURRENT] == -* ]]; then\n"
           "    _describe -o option options\n"
           "elif (( $#verbs )); then\n"
           "    _describe word verbs\n"
           "else\n"
           "    _files\n"
           "fi\n";
}

std::string fish_completion(const CLI::App& app) {
    std::string lines = "# Completion of `jetway` for fish. `jetway completion` has written it.\n";
    for (const Command& command : all_commands(app)) {
        std::string here;  // the condition under which a line holds
        for (std::size_t from = 0; from < command.name.size();) {
            const std::size_t to = std::min(command.name.find(' ', from), command.name.size());
            here += (here.empty() ? "" : "; and ") + std::string("__fish_seen_subcommand_from ") +
                    command.name.substr(from, to - from);
            from = to + 1;
        }
        const std::string start = "complete -c jetway -n " +
                                  base::shell_word(here.empty() ? "__fish_use_subcommand" : here);
        for (const CLI::App* verb : command.verbs) {
            lines += start + " -f -a " + verb->get_name() + " -d " +
                     base::shell_word(verb->get_description()) + "\n";
        }
        for (const CLI::Option* option : command.options) {
            lines += start;
            for (const std::string& name : option->get_snames()) {
                lines += " -s " + name;
            }
            for (const std::string& name : option->get_lnames()) {
                lines += " -l " + name;
            }
            if (const std::vector<std::string> choices = choices_of(*option); !choices.empty()) {
                lines += " -x -a " + base::shell_word(base::joined(choices, " "));
            } else if (takes_value(*option)) {
                lines += " -r";
            }
            lines += " -d " + base::shell_word(option->get_description()) + "\n";
        }
    }
    return lines;
}

void add_completion(CLI::App& verb, Context& /*context*/) {
    verb.footer(
        "The packages and `jetway install` bring the completions already.\n\nExamples:\n"
        "  jetway completion bash > ~/.local/share/bash-completion/completions/jetway\n"
        "  jetway completion fish > ~/.config/fish/completions/jetway.fish");
    const auto shell = std::make_shared<std::string>();
    verb.add_option("SHELL", *shell, "bash, zsh or fish")
        ->required()
        ->check(CLI::IsMember({"bash", "zsh", "fish"}));
    verb.callback([&verb, shell] {
        const CLI::App& app = *verb.get_parent();
        print(*shell == "bash"  ? bash_completion(app)
              : *shell == "zsh" ? zsh_completion(app)
                                : fish_completion(app));
    });
}

}  // namespace jetway::cli
