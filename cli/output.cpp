#include "cli/output.h"

#include <unistd.h>

#include <cstdio>
#include <map>

#include "cli/input.h"
#include "cli/queued_output.h"
#include "faces/console/text.h"
#include "protocols/enrollment/token.h"

namespace jetway::cli {

namespace {

// Advice for the user about an error; empty if there is none.
std::string_view advice(const base::Error& error) {
    if (error.code == "no-route" && error.cause.code == base::cause::unreachable) {
        return "`jetway members` lists the machines";
    }
    if (error.code == "no-route" && error.cause.code == base::cause::waited_in_vain) {
        return "`jetway history` shows whether it has ended or is drained";
    }
    static const std::map<std::string_view, std::string_view> known = {
        {"no-route", "`jetway services` lists what can be reached"},
        {"no-instance", "`jetway services` shows the health of each instance"},
        {"timeout", "--timeout gives it more time"},
        {"hop-limit", "`jetway trace` shows its path"},
        {"overloaded", "send more slowly, or start more instances"},
        {"forbidden-source", "the source must be a service that this connection attached"}};
    const auto found = known.find(error.code);
    return found == known.end() ? std::string_view() : found->second;
}

}  // namespace

ExitCode exit_code_of(std::string_view error_code) {
    static const std::map<std::string_view, ExitCode> codes = {
        {"", exit_yes},
        {"usage", exit_usage},
        {"timeout", exit_timeout},
        {"incomplete", exit_some_missing},
        {"forbidden", exit_not_permitted},
        {"forbidden-source", exit_not_permitted},
        {"bad-hello", exit_not_permitted},
        {"certificate", exit_not_permitted},
        {"EACCES", exit_not_permitted},
        {"EPERM", exit_not_permitted},
        {"no-router", exit_no_router},
        {"link-lost", exit_no_router},
        {"closed", exit_no_router},
        {"shutdown", exit_no_router},
        {"hello-timeout", exit_no_router},
        {"version", exit_no_router}};
    const auto found = codes.find(error_code);
    return found == codes.end() ? exit_negative : found->second;
}

Context make_context() {
    Context context;
    context.to_terminal = ::isatty(STDOUT_FILENO) == 1;
    context.colour =
        context.to_terminal && environment("NO_COLOR").empty() && environment("TERM") != "dumb";
    return context;
}

void print(std::string_view text) {
    QueuedOutput::write(stdout, text);
}

std::string printable_lines(std::string_view text) {
    std::string result;
    for (std::size_t end = 0; (end = text.find_first_of("\n\t")) != std::string_view::npos;
         text.remove_prefix(end + 1)) {
        result += console::printable(text.substr(0, end)) + text[end];
    }
    return result + console::printable(text);
}

DataFilter data_filter() {
    if (::isatty(STDOUT_FILENO) == 0) {
        return [](std::string_view piece) { return std::string(piece); };
    }
    return [held = std::string()](std::string_view piece) mutable {
        held += piece;
        // The last character may be incomplete.
        std::size_t whole = held.size();
        for (std::size_t back = 1; back <= 3 && back <= held.size() && !piece.empty(); ++back) {
            const std::string_view last = std::string_view(held).substr(held.size() - back);
            if (static_cast<unsigned char>(last[0]) >= 0xc0 &&
                base::first_code_point(last).size == 0) {
                whole = held.size() - back;
            }
        }
        std::string shown = printable_lines(std::string_view(held).substr(0, whole));
        held.erase(0, whole);
        return shown;
    };
}

void complain(std::string_view line) {
    const std::string whole =
        "jetway: " + console::printable(enrollment::without_tokens(line)) + "\n";
    QueuedOutput::write(stderr, whole);
}

ExitCode fail(const std::string& about, const base::Error& error) {
    const bool has_advice =
        error.detail.find("jetway ") != std::string::npos ||
        (error.code == "no-instance" && about.starts_with("undrain ")) ||
        (error.code == "timeout" && !error.cause.machine.empty());  // a router's limit, not ours
    const std::string_view hint = has_advice ? std::string_view() : advice(error);
    complain(about + ": " + error.code + (error.detail.empty() ? "" : ": " + error.detail) +
             (hint.empty() ? "" : "; " + std::string(hint)));
    return exit_code_of(error.code);
}

void print_error(std::string_view text) {
    QueuedOutput::write(stderr, text);
}

std::string indented_lines(std::string_view text, std::string_view indent) {
    std::string lines;
    while (!text.empty()) {
        std::string_view line = text.substr(0, text.find_first_of("\r\n"));
        text.remove_prefix(line.size());
        text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<std::size_t>(text.size(), 1));
        lines.append(line.empty() ? "" : indent).append(printable_lines(line)).append("\n");
    }
    return lines;
}

}  // namespace jetway::cli
