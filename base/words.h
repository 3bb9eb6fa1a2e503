// Puts words together, for a person or for a shell.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace jetway::base {

template <typename Texts>
std::string joined(const Texts& texts, std::string_view separator = ", ") {
    std::string all;
    for (const auto& text : texts) {
        all.append(all.empty() ? "" : separator).append(text);
    }
    return all;
}

// A word of a command that the user will paste. It has quotes only if it needs them.
inline std::string shell_word(std::string_view word) {
    const auto is_plain = [](char c) {
        return (c >= '+' && c <= ':') || (c >= '@' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
               c == '_';
    };
    std::string quoted = "'";
    for (const char c : word) {
        quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
    }
    return !word.empty() && std::ranges::all_of(word, is_plain) ? std::string(word) : quoted + "'";
}

}  // namespace jetway::base
