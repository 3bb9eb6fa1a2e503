// Reads and writes UTF-8. Only utf8.cpp and text_decoder.cpp use utfcpp.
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
CodePoint first_code_point(std::string_view text);
void append_code_point(std::string& text, char32_t value);
// At most `bytes_max` bytes of the text. It doesn't end in the middle of a character.
std::string_view utf8_prefix(std::string_view text, std::size_t bytes_max);
bool is_utf8(std::string_view text);
// What is no character becomes U+FFFD.
std::string as_utf8(std::string_view text);

inline bool is_utf8(ByteView bytes) {
    return is_utf8(as_text(bytes));
}

}  // namespace jetway::base
