#include "cli/help/help_formatter.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <set>
#include <sstream>

#include "base/words.h"
#include "cli/help/command_tree.h"
#include "cli/help/usage.h"

namespace jetway::cli {

namespace {

constexpr std::size_t description_column = 30;
constexpr std::size_t summary_column = 17;
constexpr std::size_t line_width_max = 80;

// `jetway --help` begins with these, in the order in which a newcomer needs them.
constexpr std::array<const char*, 12> first_subcommands = {"up",      "run",  "serve",  "listen",
                                                           "request", "send", "routes", "debug",
                                                           "doctor",  "init", "invite", "join"};

// CLI11 keeps these options in the order of their addresses.
std::set<std::string> sorted_names(const std::set<CLI::Option*>& options) {
    std::set<std::string> names;
    for (const CLI::Option* option : options) {
        names.insert(option->get_name());
    }
    return names;
}

// "1 to 1000" for the type "N:INT in [1 - 1000]". A limit that only guards an integer is left out.
std::string range_of(const CLI::Option& option) {
    constexpr std::size_t digits_shown_max = 7;
    const std::string type = option.get_type_name();
    const std::size_t open = type.find(" in [");
    std::istringstream range(open == std::string::npos ? "" : type.substr(open + 5));
    std::string least;
    std::string dash;
    std::string most;
    if (!(range >> least >> dash) || !std::getline(range >> std::ws, most, ']')) {
        return {};
    }
    return most.size() > digits_shown_max ? "" : least + " to " + most;
}

std::string description_of(const CLI::Option& option) {
    std::vector<std::string> notes;
    const auto note = [&notes](const std::string& before, const std::string& text) {
        if (!text.empty()) {
            notes.push_back(before + text);
        }
    };
    std::string usual = takes_value(option) ? option.get_default_str() : "";
    if (usual.starts_with('[') && usual.ends_with(']')) {  // a list
        usual = usual.substr(1, usual.size() - 2);
    }
    note("", option.get_required() && !option.get_positional() ? "required" : "");
    note("", range_of(option));
    note("default: ", usual);
    note("environment: ", option.get_envname());
    note("needs ", base::joined(sorted_names(option.get_needs()), ", "));
    note("not with ", base::joined(sorted_names(option.get_excludes()), ", "));
    return option.get_description() + (notes.empty() ? "" : " (" + base::joined(notes, "; ") + ")");
}

// A name, and its description in a column to the right.
std::string entry(const std::string& name, const std::string& description, std::size_t column) {
    std::string text;
    std::string line = "  " + name;
    std::istringstream words(description);
    bool is_first = true;
    for (std::string word; words >> word; is_first = false) {
        if (line.size() >= (is_first ? column - 1 : line_width_max - word.size())) {
            text += std::exchange(line, {}) + "\n";
        }
        line.resize(std::max(line.size() + 1, column), ' ');
        line += word;
    }
    return text + line + "\n";
}

// A long example gets its comment above it, or else continuation lines.
std::string fitted_example(std::string line) {
    std::string text;
    if (const std::size_t mark = line.find("  # ");
        line.size() > line_width_max && mark != std::string::npos) {
        text = line.substr(mark) + "\n";
        line.erase(line.find_last_not_of(' ', mark) + 1);
    }
    for (std::size_t end = 0; line.size() > line_width_max &&
                              (end = line.rfind(" --", line_width_max - 2)) != std::string::npos &&
                              end > line.find_first_not_of(' ');) {
        text += line.substr(0, end) + " \\\n";
        line.replace(0, end, "   ");
    }
    return text + line + "\n";
}

// The words that don't fit a line of a paragraph move to its next line. Examples are indented.
std::string fitted_footer(const std::string& footer) {
    std::string text;
    std::string rest;
    std::istringstream lines(footer);
    for (std::string line; std::getline(lines, line);) {
        const bool is_example = line.starts_with(' ');
        if (!rest.empty() && (is_example || line.empty() || line == "Examples:")) {
            text += std::exchange(rest, {}) + "\n";
        }
        if (is_example) {
            text += fitted_example(line);
            continue;
        }
        rest += (rest.empty() ? "" : " ") + line;
        do {
            const std::size_t end = rest.size() > line_width_max
                                        ? std::min(rest.rfind(' ', line_width_max), rest.size())
                                        : rest.size();
            text += rest.substr(0, end) + "\n";
            rest.erase(0, end + 1);
        } while (rest.size() > line_width_max);
    }
    return text + rest + (rest.empty() ? "" : "\n");
}

class HelpFormatter final : public CLI::Formatter {
public:
    explicit HelpFormatter(bool lists_all) : lists_all_(lists_all) {}

    std::string make_footer(const CLI::App* app) const override {
        if (app->get_parent() == nullptr && !lists_all_) {
            return "`jetway help --all` lists all subcommands, the exit codes and the variables.\n"
                   "`jetway help SUBCOMMAND` shows its options, with examples.\n";
        }
        return fitted_footer(app->get_footer());
    }

    std::string make_usage(const CLI::App* app, std::string /*name*/) const override {
        return usage_of(*app) + "\n";
    }

    std::string make_group(std::string group, bool is_positional,
                           std::vector<const CLI::Option*> options) const override {
        std::string text = "\n" + (is_positional ? "Arguments" : group) + ":\n";
        for (const CLI::Option* option : options) {
            text += make_option(option, is_positional);
        }
        return text;
    }

    std::string make_option(const CLI::Option* option, bool is_positional) const override {
        std::string name =
            is_positional ? option->get_name(true) : base::joined(names_of(*option), ",");
        if (is_positional ? !choices_of(*option).empty() : takes_value(*option)) {
            name += " " + value_name_of(*option);
        }
        return entry(name, description_of(*option), description_column);
    }

    // A verb needs exactly one option of each group, so these come before its other options.
    std::string make_positionals(const CLI::App* app) const override {
        std::string text = CLI::Formatter::make_positionals(app);
        for (const CLI::App* group : app->get_subcommands([](const CLI::App* one) {
                 return one->get_name().empty() && !one->get_group().empty();
             })) {
            text += make_group(group->get_group() + " (give one of these)", false,
                               group->get_options([group](const CLI::Option* option) {
                                   return option != group->get_help_ptr();
                               }));
        }
        return text;
    }

    std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode /*mode*/) const override {
        std::vector<const CLI::App*> rest = app->get_subcommands([](const CLI::App* one) {
            return !one->get_name().empty() && !one->get_group().empty();
        });
        std::string text;
        std::string last_heading;
        const auto add = [&](const std::string& heading, const CLI::App* verb) {
            text += std::exchange(last_heading, heading) != heading ? "\n" + heading + ":\n" : "";
            text += entry(verb->get_name(), verb->get_description(), summary_column);
        };
        if (app->get_parent() == nullptr) {
            for (const char* name : first_subcommands) {
                add("Start here", app->get_subcommand(name));
                std::erase(rest, app->get_subcommand(name));
            }
            if (!lists_all_) {
                return text;
            }
        }
        for (const CLI::App* verb : rest) {
            add(verb->get_group(), verb);
        }
        return text;
    }

private:
    bool lists_all_;
};

}  // namespace

std::shared_ptr<CLI::FormatterBase> help_formatter(bool lists_all) {
    return std::make_shared<HelpFormatter>(lists_all);
}

}  // namespace jetway::cli
