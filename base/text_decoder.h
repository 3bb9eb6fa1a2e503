// TextDecoder: turns text that a user has saved into UTF-8, in pieces of any size.
//
// Text is UTF-16 if it begins with that byte order mark, and has a NUL byte soon after, as each line
// end has. Without a mark, its first character and its first line end must both have that form.
// All other bytes pass unchanged. A mark stays in the text, as U+FEFF: see without_mark().
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::base {

class TextDecoder {
public:
    // Returns the text that is complete now. No bytes mean the end, as with read(2).
    // The error `usage` is for damaged UTF-16, and for UTF-32.
    Result<std::string> feed(std::string_view bytes);
    bool is_utf16() const { return form_ == Form::little_endian || form_ == Form::big_endian; }

private:
    enum class Form : std::uint8_t { unknown, bytes, little_endian, big_endian };

    Result<std::string> take_utf16(bool is_last);

    Form form_ = Form::unknown;
    std::string held_;
};

bool is_utf16(std::string_view whole);
// The whole text in UTF-8, without a byte order mark at its start.
Result<std::string> decode_text(std::string_view whole);
// Call it for each line, because `cat` leaves the mark of every file.
std::string_view without_mark(std::string_view line);

// For a program that doesn't read UTF-16.
inline constexpr const char* utf16_remedy =
    "save it as UTF-8, or convert it with `iconv -f UTF-16 -t UTF-8`";

// Appends the character of two UTF-16 units. Returns false if they are no surrogate pair.
bool append_surrogate_pair(std::string& text, char32_t high, char32_t low);

}  // namespace jetway::base
