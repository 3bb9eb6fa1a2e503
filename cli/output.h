// The output of a verb: text, complaints and the exit code. Results go to stdout, everything else
// to stderr, one line each.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace jetway::cli {

// Scripts rely on these.
enum ExitCode : int {
    exit_yes = 0,
    exit_negative = 1,       // a negative answer: no route, refused
    exit_usage = 2,          // the command line makes no sense
    exit_invalid = 3,        // the deployment file is invalid
    exit_no_router = 4,      // no router was reached, or the connection broke
    exit_timeout = 5,        // no answer came in time
    exit_not_permitted = 6,  // the router or the system forbids it
    exit_some_missing = 7,   // only some answered
    exit_by_signal = 128,    // plus its number, as in a shell
};

// For an error code of docs/protocol.md or runtime/client/client.h. An empty one is success.
ExitCode exit_code_of(std::string_view error_code);

struct Context {
    bool colour = false;       // stdout is a terminal, and NO_COLOR is not set
    bool to_terminal = false;  // stdout is a terminal
    int exit_code = exit_yes;  // set by the verb
    std::vector<std::string> command{};  // the words after `jetway agent … --`
    std::string commit{};                // of this build
};

Context make_context();

void print(std::string_view text);
// Replaces control characters, but keeps line breaks and tabs.
std::string printable_lines(std::string_view text);
// Makes a service's data fit for stdout, piece by piece. Only a terminal gets it changed. An empty piece ends it.
using DataFilter = std::function<std::string(std::string_view)>;
DataFilter data_filter();

// Prints "jetway: <line>" to stderr, without control characters.
void complain(std::string_view line);
// Prints to stderr as it is.
void print_error(std::string_view text);
// Each line of the text that isn't empty, indented and without control characters.
std::string indented_lines(std::string_view text, std::string_view indent);

// Complains "<about>: <code>: <detail>", adds what the user can do, and returns the exit code.
ExitCode fail(const std::string& about, const base::Error& error);

}  // namespace jetway::cli
