// Bytes as hexadecimal digits, in lower case.
#pragma once

#include <string>
#include <string_view>

#include "base/bytes.h"

namespace jetway::base {

inline std::string to_hex(ByteView bytes) {
    constexpr std::string_view digits = "0123456789abcdef";
    std::string text;
    for (const std::uint8_t byte : bytes) {
        text += digits[byte >> 4U];
        text += digits[byte & 15U];
    }
    return text;
}

}  // namespace jetway::base
