#include "base/utf8.h"

#include <utf8.h>

#include <algorithm>
#include <iterator>

namespace jetway::base {

CodePoint first_code_point(std::string_view text) {
    const char* at = text.data();
    if (static_cast<std::uint8_t>(*at) >= 0x80 &&
        utf8::find_invalid(at, at + std::min<std::size_t>(text.size(), 4)) == at) {
        return {};
    }
    const char32_t value = utf8::unchecked::next(at);
    return {value, static_cast<std::size_t>(at - text.data())};
}

void append_code_point(std::string& text, char32_t value) {
    utf8::unchecked::append(value, std::back_inserter(text));
}

std::string_view utf8_prefix(std::string_view text, std::size_t bytes_max) {
    for (std::size_t back = 1; text.size() > bytes_max && back <= 3 && back <= bytes_max; ++back) {
        if (first_code_point(text.substr(bytes_max - back)).size > back) {
            return text.substr(0, bytes_max - back);
        }
    }
    return text.substr(0, bytes_max);
}

bool is_utf8(std::string_view text) {
    const auto is_high = [](char c) { return static_cast<std::uint8_t>(c) >= 0x80; };
    return utf8::is_valid(std::ranges::find_if(text, is_high), text.end());
}

std::string as_utf8(std::string_view text) {
    std::string valid;
    utf8::replace_invalid(text.begin(), text.end(), std::back_inserter(valid));
    return valid;
}

}  // namespace jetway::base
