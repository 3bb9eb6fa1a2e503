// Reads UTF-8.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace jetway::base {

struct CodePoint {
    char32_t value = 0;
    std::size_t size = 0;  // in bytes; 0 if they are not UTF-8
};

// Refuses what RFC 3629 refuses: over-long forms, surrogates, and values above U+10FFFF.
// `text` must not be empty.
inline CodePoint first_code_point(std::string_view text) {
    const auto byte = [text](std::size_t i) { return static_cast<std::uint8_t>(text[i]); };
    const std::uint8_t first = byte(0);
    if (first < 0x80) {
        return {first, 1};
    }
    const std::size_t size = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    if (first < 0xc2 || first > 0xf4 || text.size() < size) {
        return {};
    }
    char32_t value = first & (0x7fU >> size);
    for (std::size_t i = 1; i < size; ++i) {
        if ((byte(i) & 0xc0U) != 0x80) {
            return {};
        }
        value = (value << 6U) | (byte(i) & 0x3fU);
    }
    constexpr char32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    if (value < least[size] || value > 0x10ffff || (value >= 0xd800 && value < 0xe000)) {
        return {};
    }
    return {value, size};
}

// At most `bytes_max` bytes of the text. It doesn't end in the middle of a character.
inline std::string_view utf8_prefix(std::string_view text, std::size_t bytes_max) {
    if (text.size() <= bytes_max) {
        return text;
    }
    for (std::size_t back = 1; back <= 3 && back <= bytes_max; ++back) {
        if (first_code_point(text.substr(bytes_max - back)).size > back) {
            return text.substr(0, bytes_max - back);
        }
    }
    return text.substr(0, bytes_max);
}

inline bool is_utf8(std::string_view text) {
    while (!text.empty()) {
        const std::size_t size = first_code_point(text).size;
        if (size == 0) {
            return false;
        }
        text.remove_prefix(size);
    }
    return true;
}

// Each byte that is no part of a character becomes U+FFFD.
inline std::string as_utf8(std::string_view text) {
    std::string valid;
    while (!text.empty()) {
        const std::size_t size = first_code_point(text).size;
        valid += size == 0 ? "\xef\xbf\xbd" : text.substr(0, size);
        text.remove_prefix(size == 0 ? 1 : size);
    }
    return valid;
}

inline bool is_utf8(ByteView bytes) {
    return is_utf8(as_text(bytes));
}

}  // namespace jetway::base
