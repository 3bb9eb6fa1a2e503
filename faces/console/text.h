// Text and numbers for a terminal. Names and messages that came over the network can't move the
// cursor after printable().
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/time.h"
#include "base/utf8.h"
#include "envelope/json.h"

namespace jetway::console {

// Replaces control characters, line breaks and bytes that are not UTF-8 by U+FFFD.
std::string printable(std::string_view text);

// Quotes what the user wrote, for an error message: in backquotes, cut after some 160 bytes, with
// control characters as `\x1b`.
std::string escaped(std::string_view text);

// One line of JSON without its newline. Control characters are written as \u001b.
std::string json_line(const envelope::Json& value);
std::string printable_json(std::string_view text);

using base::is_utf8;

// The columns that printable text takes: 2 for wide characters, 0 for combining ones.
std::size_t width(std::string_view text);

std::string format_milliseconds(base::Duration duration);  // "0.2 ms", "0.04 ms", "12.3 ms"
std::string format_age(std::uint64_t milliseconds);  // "340 ms", "12 s", "3 min 5 s", "2 d 4 h"
std::string format_bytes(std::uint64_t bytes);       // "512 B", "1.5 KiB", "16.0 MiB"
std::string format_count(std::uint64_t count);       // "1,234,567"
// "1 hop", "2 hops"
std::string format_plural(std::uint64_t count, const std::string& noun);
std::string format_times(std::uint64_t count);  // "once", "3 times"

}  // namespace jetway::console
