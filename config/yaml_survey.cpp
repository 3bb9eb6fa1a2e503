#include "config/yaml_survey.h"

#include <algorithm>

#include "config/yaml.h"

namespace jetway::config {
namespace {

bool is_gap(std::string_view text, std::size_t at) {
    return at >= text.size() || text[at] == ' ' || text[at] == '\t' || text[at] == '\n';
}

// Returns `at` if no comment of JSON begins there.
std::size_t end_of_comment(std::string_view text, std::size_t at, std::size_t last_closing) {
    const std::string_view start = text.substr(at, 2);
    return start == "//"                             ? std::min(text.find('\n', at), text.size())
           : start == "/*" && last_closing >= at + 2 ? text.find("*/", at + 2) + 2
                                                     : at;
}

// The lines that are indented further than the one with the `|` or `>` belong to the value.
std::size_t end_of_block(std::string_view text, std::size_t at) {
    const auto indent_at = [text](std::size_t line) { return text.find_first_not_of(" \n", line); };
    const std::size_t line = text.rfind('\n', at) + 1;
    const std::size_t indent = indent_at(line) - line;
    do {
        at = indent_at(text.find('\n', at));
    } while (at < text.size() && at - text.rfind('\n', at) - 1 > indent);
    return at;
}

std::size_t end_of_value(std::string_view text, std::size_t at, bool in_brackets, bool is_json) {
    const char first = text[at];
    if (first == '"' || first == '\'') {
        const char escape = first == '"' ? '\\' : '\'';
        for (++at; at < text.size(); ++at) {
            if (text[at] == escape && (first == '"' || text.substr(at, 2) == "''")) {
                ++at;
            } else if (text[at] == first) {
                break;
            }
        }
        return at + 1;
    }
    if (!in_brackets && (first == '|' || first == '>')) {
        return end_of_block(text, at);
    }
    const bool is_word = is_json || first == '&' || first == '!' || text.substr(at, 3) == "---";
    for (++at; at < text.size(); ++at) {
        const char c = text[at];
        if (c == '\n' || (is_word && is_gap(text, at)) || (c == '#' && is_gap(text, at - 1)) ||
            (c == ':' && is_gap(text, at + 1)) ||
            (in_brackets && (c == ',' || c == '[' || c == ']' || c == '{' || c == '}'))) {
            break;
        }
    }
    return at;
}

bool is_json_object(std::string_view text, std::size_t last_closing) {
    std::size_t at = 0;
    for (const char wanted : {'{', '"'}) {
        for (std::size_t before = std::string_view::npos; at != before;) {
            before = at;
            at = std::min(text.find_first_not_of(" \t\n", at), text.size());
            at = end_of_comment(text, at, last_closing);
        }
        if (!text.substr(at).starts_with(wanted)) {
            return false;
        }
        ++at;
    }
    return true;
}

}  // namespace

std::optional<Problem> survey(std::string& text) {
    const auto problem = [&text](std::size_t at, const std::string& what) {
        const std::string_view before = std::string_view(text).substr(0, at);
        return Problem{static_cast<int>(std::ranges::count(before, '\n')) + 1,
                       static_cast<int>(at - before.rfind('\n')), "not valid YAML: " + what};
    };
    const std::size_t closing = text.rfind("*/");
    const std::size_t last_closing = closing == std::string::npos ? 0 : closing;
    const bool is_json = is_json_object(text, last_closing);
    std::size_t depth = 0;
    std::size_t values = 0;
    std::size_t entries = 0;  // they may be empty
    for (std::size_t at = 0, next = 0; at < text.size(); at = std::max(next, at + 1)) {
        const char c = text[at];
        if (c == '#') {
            next = text.find('\n', at);
        } else if (c == '/' && is_json && end_of_comment(text, at, last_closing) > at) {
            next = end_of_comment(text, at, last_closing);
            std::replace_if(
                &text[at], &text[next], [](char one) { return one != '\n'; }, ' ');
        } else if (depth > 0 &&
                   (text.compare(at, 3, "// ") == 0 || text.compare(at, 3, "/* ") == 0)) {
            return problem(at, "a comment starts with `#`, not with `" + text.substr(at, 2) + "`");
        } else if (c == '[' || c == '{') {
            ++values;
            if (++depth >
                2 * max_yaml_depth) {  // the parser finds the exact place of a smaller excess
                return problem(at,
                               "nested deeper than " + std::to_string(max_yaml_depth) + " levels");
            }
        } else if (depth > 0 && (c == ']' || c == '}')) {
            --depth;
        } else if ((depth > 0 && c == ',') || (c == '-' && is_gap(text, at + 1))) {
            ++entries;
        } else if (!is_gap(text, at) && (c != ':' || (depth == 0 && !is_gap(text, at + 1)))) {
            values += c == '&' || c == '!' ? 0 : 1;
            next = end_of_value(text, at, depth > 0, is_json);
        }
        if (std::max(values, entries) > max_yaml_nodes + 1) {
            return problem(
                at, "more than " + std::to_string(max_yaml_nodes) + " values, aliases included");
        }
    }
    return std::nullopt;
}

}  // namespace jetway::config
