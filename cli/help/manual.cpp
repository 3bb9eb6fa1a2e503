#include "cli/help/manual.h"

#include <CLI/CLI.hpp>
#include <sstream>

#include "cli/find_router.h"
#include "cli/help/command_tree.h"
#include "cli/help/usage.h"
#include "cli/options.h"
#include "cli/output.h"
#include "config/settings.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

// --- The language of manual pages: see groff_man(7)

std::string plain(const std::string& text) {
    std::string safe;
    for (const char c : text) {
        safe += c == '\\' ? "\\e" : c == '-' ? "\\-" : std::string(1, c);
    }
    return safe;
}

std::string bold(const std::string& text) {
    return "\\fB" + plain(text) + "\\fR";
}

// A line must not start with a dot or a quote: that would be a command.
std::string line(const std::string& text) {
    return (text.starts_with('.') || text.starts_with('\'') ? "\\&" : "") + text + "\n";
}

// Text with the Markdown of our help texts: `code` is bold, and of [links](where) the text remains.
std::string prose(const std::string& text) {
    std::string page;
    for (std::size_t at = 0; at < text.size();) {
        const std::size_t next = std::min(text.find_first_of("`[", at), text.size());
        page += plain(text.substr(at, next - at));
        at = next;
        const std::size_t end =
            at < text.size() ? text.find(text[at] == '`' ? "`" : "](", at + 1) : std::string::npos;
        if (end == std::string::npos) {  // a lonely sign
            page += plain(text.substr(at, 1));
            ++at;
        } else if (text[at] == '`') {
            page += bold(text.substr(at + 1, end - at - 1));
            at = end + 1;
        } else {
            page += prose(text.substr(at + 1, end - at - 1));
            at = std::min(text.find(')', end), text.size() - 1) + 1;
        }
    }
    return page;
}

// The end of a help text. Lines that start with a blank are examples, and stay as they are.
std::string closing(const std::string& text) {
    std::string page;
    bool example = false;
    std::istringstream lines(text);
    for (std::string one; std::getline(lines, one);) {
        const bool indented = one.starts_with(' ');
        if (indented != example) {
            page += indented ? ".PP\n.EX\n" : ".EE\n";
            example = indented;
        }
        page += one.empty() ? ".PP\n" : line(indented ? plain(one) : prose(one));
    }
    return page + (example ? ".EE\n" : "");
}

std::string heading(const std::string& text) {
    std::string upper = text;
    for (char& c : upper) {
        c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    }
    return ".SH " + upper + "\n";
}

std::string title(const std::string& name, int section, const std::string& about) {
    return ".\\\" `jetway write-manual` has written this page.\n.TH \"" + name + "\" " +
           std::to_string(section) + " \"\" \"Jetway " JETWAY_VERSION "\"\n.SH NAME\n" +
           plain(name) + " \\- " + plain(about) + "\n";
}

// --- jetway(1)

std::string option_text(const CLI::Option& option) {
    std::string names;
    for (const std::string& name : names_of(option)) {
        names += (names.empty() ? "" : ", ") + bold(name);
    }
    std::string text = prose(option.get_description());
    if (!option.get_default_str().empty()) {
        text += " (default: " + plain(option.get_default_str()) + ")";
    }
    if (!option.get_envname().empty()) {
        text += " (" + bold("$" + option.get_envname()) + ")";
    }
    return ".TP\n" + names +
           (takes_value(option) ? " \\fI" + plain(value_name_of(option)) + "\\fR" : "") + "\n" +
           line(text);
}

std::string command_text(const Command& command) {
    const CLI::App& app = *command.app;
    std::string text = ".SS " + plain("jetway " + command.name) + "\n" +
                       prose(app.get_description()) + ".\n.PP\n" + bold(usage_of(app)) + "\n";
    for (const CLI::Option* positional :
         app.get_options([](const CLI::Option* one) { return one->get_positional(); })) {
        if (!positional->get_group().empty()) {
            text += ".TP\n\\fI" + plain(positional->get_name(true)) + "\\fR\n" +
                    line(prose(positional->get_description()));
        }
    }
    bool connects = false;
    for (const CLI::Option* option : command.options) {
        connects = connects || option->get_group() == connection_group;
        if (option->get_group() != connection_group && option != app.get_help_ptr()) {
            text += option_text(*option);
        }
    }
    if (connects) {
        text += ".PP\nIt also has the options of CONNECTION.\n";
    }
    const bool inherited = app.get_footer() == app.get_parent()->get_footer();
    return text + (inherited ? "" : ".PP\n" + closing(app.get_footer()));
}

}  // namespace

std::string manual_page(const CLI::App& app) {
    std::string page = title("jetway", 1, "pass messages between services on many machines") +
                       ".SH SYNOPSIS\n" + bold("jetway") +
                       " \\fISUBCOMMAND\\fR [\\fIOPTIONS\\fR]\n.br\n" + bold("jetway help") +
                       " [\\fISUBCOMMAND\\fR]\n.SH DESCRIPTION\n" + prose(app.get_description()) +
                       "\n.PP\n" + closing(app.get_footer());
    std::string connection;
    std::string group;
    for (const Command& command : all_commands(app)) {
        if (command.name.empty()) {
            continue;
        }
        const std::string& own = command.app->get_group();
        if (command.app->get_parent() == &app && own != group) {
            group = own;
            page += heading(group);
        }
        page += command_text(command);
        if (connection.empty()) {
            for (const CLI::Option* option : command.options) {
                connection +=
                    option->get_group() == connection_group ? option_text(*option) : std::string();
            }
        }
    }
    return page + heading(connection_group) + "How to reach a router.\n" + connection +
           ".SH FILES\n.TP\n" + bold("/etc/jetway/deployment.yml") + "\nThe mesh: see " +
           bold("deployment.yml") + "(5).\n.SH SEE ALSO\n" + bold("deployment.yml") + "(5)\n";
}

// --- deployment.yml(5)

std::string deployment_page() {
    std::string page = title("deployment.yml", 5, "the machines of a Jetway mesh") +
                       ".SH DESCRIPTION\n"
                       "This file describes a mesh: its machines, their services, and the links "
                       "between them. All machines can have the same file.\n"
                       ".PP\n.EX\n"
                       "machines:\n"
                       "  machine\\-a:\n"
                       "    services: [web]\n"
                       "    terminals:\n"
                       "      \\- {name: to\\-machine\\-b, type: network, address: 10.0.0.2:9001}\n"
                       "  machine\\-b: {}\n"
                       ".EE\n.PP\n" +
                       bold("jetway check") +
                       " validates it. Below are the keys of each map in the file. The top of "
                       "the file and each machine can also have all settings.\n";
    const auto add = [&page](const config::Key& key, const std::string& missing) {
        page += ".TP\n" + bold(key.name) + ": " + prose(key.value) + "\n" + line(prose(key.help)) +
                (missing == "required" ? "Required" : "Default: " + prose(missing)) + ".\n";
    };
    for (const auto& [map, table] : config::reference()) {
        page += heading(map);
        if (map == "settings") {
            for (const config::Setting& setting : config::settings()) {
                add(setting.key, setting.key.missing.empty() ? "none" : setting.key.missing);
            }
        } else {
            for (const config::Key& key : config::keys_of(map)) {
                add(key, key.missing);
            }
        }
    }
    return page + ".SH SEE ALSO\n" + bold("jetway") + "(1)\n";
}

namespace {

// Some help texts name the folder for the sockets of this user. The manual has root's.
std::string with_roots_folder(std::string text) {
    std::string escaped;  // as the manual pages have it
    for (const char c : default_directory()) {
        escaped += c == '-' ? "\\-" : std::string(1, c);
    }
    for (const std::string& own : {default_directory(), escaped}) {
        for (auto at = text.find(own); at != std::string::npos; at = text.find(own, at + 1)) {
            text.replace(at, own.size(), "/run/jetway");
        }
    }
    return text;
}

}  // namespace

void add_write_manual(CLI::App& app, int& exit_code) {
    const auto folder = std::make_shared<std::string>();
    CLI::App* verb = app.add_subcommand("write-manual", "Write the manual pages and completions");
    verb->group("");  // hidden
    verb->add_option("FOLDER", *folder, "where to write them")->required();
    verb->callback([folder, &app, &exit_code] {
        base::Result<void> written = io::make_folders(*folder);
        const std::initializer_list<std::pair<std::string, std::string>> files = {
            {"jetway.1", manual_page(app)},        {"deployment.yml.5", deployment_page()},
            {"jetway.bash", bash_completion(app)}, {"_jetway", zsh_completion(app)},
            {"jetway.fish", fish_completion(app)},
        };
        for (const auto& [name, text] : files) {
            if (written) {
                written = io::write_file(*folder + "/" + name, with_roots_folder(text), 0644,
                                         io::Durable::no);
            }
        }
        exit_code = written ? exit_yes : fail("write-manual", written.error());
    });
}

}  // namespace jetway::cli
