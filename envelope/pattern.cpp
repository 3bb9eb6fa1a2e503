#include "envelope/pattern.h"

#include <fnmatch.h>

#include <algorithm>

namespace jetway::envelope {

bool valid_name_pattern(std::string_view pattern) {
    return !pattern.empty() && pattern.size() <= max_name &&
           std::all_of(pattern.begin(), pattern.end(), [](char c) {
               return c == '*' || c == '.' || c == '_' || c == '-' || (c >= 'a' && c <= 'z') ||
                      (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
           });
}

bool valid_address_pattern(std::string_view pattern) {
    const std::size_t at = pattern.find('@');
    return at == std::string_view::npos ? valid_name_pattern(pattern)
                                        : valid_name_pattern(pattern.substr(0, at)) &&
                                              valid_name_pattern(pattern.substr(at + 1));
}

bool matches(std::string_view pattern, std::string_view text) {
    if (pattern.find('*') == std::string_view::npos || pattern == "*") {
        return pattern == text || pattern == "*";
    }
    std::string glob;  // only `*` is special
    for (const char c : pattern) {
        glob.append(c == '?' || c == '[' || c == '\\' ? 1 : 0, '\\').push_back(c);
    }
    return pattern.find('\0') == std::string_view::npos &&
           text.find('\0') == std::string_view::npos &&
           ::fnmatch(glob.c_str(), std::string(text).c_str(), 0) == 0;
}

bool matches_address(std::string_view pattern, const Address& address) {
    const std::size_t at = pattern.find('@');
    if (!capability_of(address.service).empty() && pattern.substr(0, at) != "*") {
        return false;
    }
    if (at == std::string_view::npos) {
        return matches(pattern, address.service);
    }
    const std::string_view machine = pattern.substr(at + 1);
    const bool open = address.machine.empty() || address.everywhere();
    return matches(pattern.substr(0, at), address.service) &&
           (open ? machine == "*" : matches(machine, address.machine));
}

bool matches_any(const std::vector<std::string>& patterns, std::string_view text) {
    return std::any_of(patterns.begin(), patterns.end(),
                       [text](const std::string& pattern) { return matches(pattern, text); });
}

}  // namespace jetway::envelope
