// TextDecoder: turns text that a user has saved into UTF-8, in pieces of any size.
//
// Text is UTF-16 if it begins with that byte order mark. All other bytes pass unchanged. A mark stays
// in the text, as U+FEFF: see without_mark().
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::base {

bool has_utf16_mark(std::string_view bytes);

class TextDecoder {
public:
    // Returns the text that is complete now. No bytes mean the end, as with read(2).
    // The error `usage` is for damaged UTF-16, and for UTF-32.
    Result<std::string> feed(std::string_view bytes);
    bool is_utf16() const { return has_utf16_mark(start_); }

private:
    std::string start_;  // the first bytes
    std::string held_;
};

// The whole text in UTF-8, without a byte order mark at its start.
Result<std::string> decode_text(std::string_view whole);
// Call it for each line, because `cat` leaves the mark of every file.
std::string_view without_mark(std::string_view line);
// Removes the first line from `text` and returns it without its newline.
std::string_view take_line(std::string_view& text);

// For a program that doesn't read UTF-16.
inline constexpr const char* utf16_remedy =
    "save it as UTF-8, or convert it with `iconv -f UTF-16 -t UTF-8`";

// Appends the characters of UTF-16. Returns false at half of a surrogate pair.
bool append_utf16(std::string& text, std::u16string_view units);

}  // namespace jetway::base
