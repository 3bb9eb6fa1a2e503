// in_quotes: prepares a user's text for an error message. It adds backquotes, cuts long text, and
// replaces control characters.
#pragma once

#include <string>
#include <string_view>

#include "base/utf8.h"

namespace jetway::base {

inline std::string in_quotes(std::string_view written) {
    constexpr std::size_t longest = 160;
    std::string text = "`";
    for (const char c : utf8_prefix(written, longest)) {
        const auto byte = static_cast<unsigned char>(c);
        text += byte < 0x20 || byte == 0x7f ? '?' : c;
    }
    return text + (written.size() > longest ? "…`" : "`");
}

}  // namespace jetway::base
