#include "faces/ingress/quoting.h"

#include <algorithm>

#include "base/hex.h"
#include "base/in_quotes.h"

namespace jetway::ingress {

namespace {

bool needs_no_quotes(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("_./:@=+-").find(c) != std::string_view::npos;
}

bool is_control(char c) {
    return static_cast<unsigned char>(c) < ' ' || c == '\x7f';
}

std::string with_prefix(std::string_view text, char prefix, std::string_view special) {
    std::string escaped;
    for (const char c : text) {
        if (special.find(c) != std::string_view::npos) {
            escaped += prefix;
        }
        escaped += c;
    }
    return escaped;
}

// Single quotes keep everything but themselves and line breaks.
std::string in_single_quotes(std::string_view text) {
    std::string word = "'";
    for (const char& c : text) {
        if (c == '\'' || is_control(c)) {
            word += "'\\x" + base::to_hex(base::as_bytes(std::string_view(&c, 1))) + "'";
        } else {
            word += c;
        }
    }
    return word + "'";
}

}  // namespace

std::string quote(std::string_view text, Syntax syntax) {
    if (!text.empty() && std::ranges::all_of(text, needs_no_quotes)) {
        return std::string(text);
    }
    switch (syntax) {
        case Syntax::format:
            return in_single_quotes(with_prefix(text, '%', "%"));
        case Syntax::argument:
            return in_single_quotes('"' + with_prefix(text, '\\', "\"\\") + '"');
        case Syntax::command:
            return with_prefix(text, '\\', " \t;\\");
        case Syntax::word:
            break;
    }
    return in_single_quotes(text);
}

base::Result<void> check_socket_folder(std::string_view folder) {
    if (folder.find_first_of(",$") != std::string_view::npos ||
        std::ranges::any_of(folder, is_control)) {
        return base::Error{"usage",
                           "HAProxy can't have sockets in " + base::in_quotes(folder) +
                               ": expected a path without `,`, `$` and control characters"};
    }
    return {};
}

}  // namespace jetway::ingress
