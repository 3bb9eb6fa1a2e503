// Durations and sizes as people write them: `20ms`, `1.5s`, `1m30s`, `16MiB`, `16MB`.
//
// Letter case doesn't matter. Fractions are rounded down to whole nanoseconds or bytes. Nothing is
// guessed: a number without a unit is an error, and so is `16M`. The errors say what was expected.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/time.h"

namespace jetway::base {

Result<Duration> parse_duration(std::string_view text);    // ns us ms s m h d
Result<std::uint64_t> parse_size(std::string_view text);   // B KiB MiB GiB, kB MB GB
Result<std::uint64_t> parse_count(std::string_view text);  // decimal digits

// A warning if a valid duration may have been meant otherwise, or else an empty text.
std::string doubt_about_duration(std::string_view text);

// The shortest text that the parsers read as the same value: `1500ms`, `5s`, `16MiB`.
std::string format_duration(Duration duration);
std::string format_size(std::uint64_t bytes);

}  // namespace jetway::base
