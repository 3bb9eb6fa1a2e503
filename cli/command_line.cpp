#include "cli/command_line.h"

#include <fcntl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstdio>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "cli/help/help_formatter.h"
#include "cli/help/manual.h"
#include "cli/help/subcommand_finder.h"
#include "cli/help/usage.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "runtime/io/loop/signals.h"

namespace jetway::cli {

namespace {

const char* const main_footer =
    "Exit codes: 0 yes, 1 no (no route, refused), 2 wrong usage,\n"
    "3 invalid deployment file, 4 no router or link lost, 5 timeout,\n"
    "6 not permitted, 7 only some answered.\n"
    "Environment: JETWAY_SOCKET names the router. JETWAY_TOKEN, JETWAY_CA,\n"
    "JETWAY_CERT, JETWAY_KEY and JETWAY_TLS_NAME are for connecting to it.\n"
    "JETWAY_JOIN_TOKEN holds the token from `invite`, for `join` and `agent`.\n"
    "NO_COLOR turns colours off.\n\n"
    "Examples:\n"
    "  jetway up deployment.yml\n"
    "  jetway serve gpu-server --exec 'tr a-z A-Z'\n"
    "  jetway request gpu-server 'hello'\n"
    "  jetway send gpu-server 'frame 1' --reply-to display-server\n"
    "  sudo jetway init --address hub.example:9001\n"
    "  sudo jetway invite laptop --call '*'\n"
    "  sudo jetway join TOKEN\n"
    "  JETWAY_JOIN_TOKEN=TOKEN jetway agent -- python3 worker.py\n"
    "  jetway map encode videos --out done\n"
    "  jetway help request";

// If a standard descriptor were closed, a socket would get its number.
void open_standard_descriptors() {
    for (int descriptor = STDIN_FILENO; descriptor <= STDERR_FILENO; ++descriptor) {
        if (::fcntl(descriptor, F_GETFD) < 0) {
            static_cast<void>(::open("/dev/null", O_RDWR));
        }
    }
}

// True if stdout is a file that has not taken everything. The reader of a pipe may have had enough.
bool has_lost_output() {
    return std::ferror(stdout) != 0 && ::lseek(STDOUT_FILENO, 0, SEEK_CUR) >= 0;
}

void add_subcommands(CLI::App& app, Context& context, std::string_view group) {
    const auto add_row = [&](auto add_options, const char* name, std::string_view heading,
                             const char* summary) {
        if (heading == group) {
            add_options(*app.add_subcommand(name, summary)->group(std::string(group)), context);
        }
    };
#define JETWAY_ADD(function, name, heading, summary) \
    add_row(add_##function, name, help_group::heading, summary);
    JETWAY_VERBS(JETWAY_ADD)
#undef JETWAY_ADD
    add_router_verbs(app, context, group);
}

// CLI11 would take `[a,b]` for a list, and `++` for the end of a subcommand. So these pass it with a NUL
// at their end, which no argument can have.
void mask_arguments(std::vector<std::string>& arguments) {
    for (std::string& word : arguments) {
        word.append(word == "++" || word.ends_with(']') ? 1 : 0, '\0');
    }
}

// It removes that mask. CLI11 would also read `010` as an octal number.
void take_values_as_typed(CLI::App& app) {
    for (CLI::Option* option : app.get_options()) {
        const std::string name = option->get_type_name();
        const std::string type = name.substr(0, name.find(':'));
        if (type == "N" || type == "PID" || type == "INT" || type == "UINT") {
            option->transform([](std::string text) {
                const bool is_number = text.find_first_not_of("0123456789") == std::string::npos;
                return text.erase(
                    0, is_number ? std::min(text.find_first_not_of('0'), text.size() - 1) : 0);
            });
        }
        option->transform([](const std::string& text) { return text.substr(0, text.find('\0')); });
    }
    for (CLI::App* verb : app.get_subcommands([](CLI::App*) { return true; })) {
        take_values_as_typed(*verb);
    }
}

}  // namespace

int run_command_line(int argc, char** argv, const char* commit) {
    open_standard_descriptors();
    io::obey_signals_as_first_process();
    Context context = make_context();
    context.commit = commit;
    CLI::App app("Jetway is a mesh router: it carries messages and TCP to services, by name.",
                 "jetway");
    std::vector<std::string> arguments(argv + 1, argv + argc);
    if (!arguments.empty() && arguments.front() == "help") {
        arguments.erase(arguments.begin());
        arguments.emplace_back("--help");
    }
    const bool lists_all = std::ranges::is_permutation(arguments, std::array{"--help", "--all"},
                                                       std::equal_to<std::string>());
    app.formatter(help_formatter(lists_all));
    app.set_version_flag("--version", "jetway " JETWAY_VERSION " (" + std::string(commit) + ")");
    app.require_subcommand(1);
    app.failure_message(
        [](const CLI::App* verb, const CLI::Error& error) { return usage_error(*verb, error); });
    app.footer(main_footer);
    for (const std::string_view group : help_group::all) {
        add_subcommands(app, context, group);
    }
    add_write_manual(app, context.exit_code);
    take_values_as_typed(app);

    base::Result<std::vector<std::string>> ordered = with_subcommand_first(app, arguments);
    if (!ordered) {
        complain(ordered.error().detail);
        return exit_usage;
    }
    arguments = std::move(*ordered);
    if (const auto mark = std::ranges::find(arguments, "--");
        mark != arguments.end() && arguments.front() == "agent") {
        context.command.assign(mark + 1, arguments.end());
        arguments.erase(mark, arguments.end());
    }
    mask_arguments(arguments);
    std::reverse(arguments.begin(), arguments.end());  // CLI11 takes them from last to first
    try {
        app.parse(std::move(arguments));
    } catch (const CLI::ParseError& error) {
        std::ostringstream help;
        std::ostringstream complaint;
        context.exit_code = app.exit(error, help, complaint) == 0 ? exit_yes : exit_usage;
        print(help.str());
        print_error(printable_lines(complaint.str()));
    }
    if (context.exit_code == exit_yes && has_lost_output()) {
        complain("can't write to stdout: is the disk full?");
        return exit_negative;
    }
    return context.exit_code;
}

}  // namespace jetway::cli
