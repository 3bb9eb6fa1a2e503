// Words as people type them in files, on the command line and in ctl lines: letter case doesn't
// matter, and a boolean has several spellings.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace jetway::base {

// Changes only A to Z, whatever the locale is.
inline std::string lower_case(std::string_view text) {
    std::string result(text);
    for (char& c : result) {
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    }
    return result;
}

inline std::optional<bool> parse_bool(std::string_view text) {
    const std::string word = lower_case(text);
    if (word == "true" || word == "yes" || word == "on") {
        return true;
    }
    if (word == "false" || word == "no" || word == "off") {
        return false;
    }
    return std::nullopt;
}

}  // namespace jetway::base
