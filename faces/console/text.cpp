#include "faces/console/text.h"

#include <utf8proc.h>

#include <algorithm>
#include <array>
#include <cstdio>

#include "base/hex.h"
#include "envelope/json.h"

namespace jetway::console {

namespace {

using base::CodePoint;

// Includes characters that reverse the direction of writing, because they can make a line say
// something else.
bool is_control(char32_t value) {
    return value < 0x20 || (value >= 0x7f && value < 0xa0) ||
           (value >= 0x2028 && value <= 0x202e) || (value >= 0x2066 && value <= 0x2069);
}

// Puts stand_in(one) in the place of each control character, and of each byte that isn't UTF-8.
template <typename StandIn>
std::string without_controls(std::string_view text, const StandIn& stand_in) {
    std::string result;
    result.reserve(text.size() + 1);
    const char* const bytes = text.data();
    const std::size_t size = text.size();
    std::size_t copied = 0;
    for (std::size_t at = 0; at < size;) {
        if (bytes[at] >= ' ' && bytes[at] < '\x7f') {
            ++at;
            continue;
        }
        const CodePoint one = base::first_code_point({bytes + at, size - at});
        const std::size_t end = at + std::max<std::size_t>(1, one.size);
        if (one.size == 0 || is_control(one.value)) {
            result.append(bytes + copied, at - copied).append(stand_in(one));
            copied = end;
        }
        at = end;
    }
    result += text.substr(copied);
    return result;
}

std::string decimal(double value, int digits) {
    std::array<char, 48> text{};
    const int size = std::snprintf(text.data(), text.size(), "%.*f", digits, value);
    return {text.data(), static_cast<std::size_t>(size)};
}

}  // namespace

std::string printable(std::string_view text) {
    return without_controls(text, [](const CodePoint& /*one*/) { return "\xef\xbf\xbd"; });
}

std::string escaped(std::string_view text) {
    constexpr std::size_t longest = 160;
    std::string result = "`";
    while (!text.empty()) {
        if (result.size() > longest) {
            return result + "…`";
        }
        const CodePoint one = base::first_code_point(text);
        const std::size_t size = std::max<std::size_t>(1, one.size);
        if (one.size > 0 && !is_control(one.value)) {
            result += text.substr(0, size);
        } else {
            for (const std::uint8_t& byte : base::as_bytes(text.substr(0, size))) {
                result += "\\x" + base::to_hex({&byte, 1});
            }
        }
        text.remove_prefix(size);
    }
    return result + "`";
}

std::string json_line(const envelope::Json& value) {
    return printable_json(envelope::write_json(value));
}

std::string printable_json(std::string_view text) {
    return without_controls(text, [](const CodePoint& one) {
        const base::Bytes digits{static_cast<std::uint8_t>(one.value >> 8U),
                                 static_cast<std::uint8_t>(one.value)};
        return one.size > 0 ? "\\u" + base::to_hex(digits) : std::string();
    });
}

std::size_t width(std::string_view text) {
    std::size_t columns = 0;
    while (!text.empty()) {
        const CodePoint one = base::first_code_point(text);
        text.remove_prefix(std::max<std::size_t>(1, one.size));
        columns += one.size == 0 || is_control(one.value)
                       ? 1
                       : static_cast<std::size_t>(
                             utf8proc_charwidth(static_cast<utf8proc_int32_t>(one.value)));
    }
    return columns;
}

std::string format_milliseconds(base::Duration duration) {
    const double value = std::chrono::duration<double, std::milli>(duration).count();
    return decimal(value, value < 0.095 ? 2 : 1) + " ms";
}

std::string format_age(std::uint64_t milliseconds) {
    const std::uint64_t seconds = milliseconds / 1'000;
    const auto two = [](std::uint64_t whole, const char* unit, std::uint64_t rest,
                        const char* smaller) {
        std::string text = std::to_string(whole) + unit;
        return rest == 0 ? text : text + " " + std::to_string(rest) + smaller;
    };
    if (milliseconds < 1'000) {
        return std::to_string(milliseconds) + " ms";
    }
    if (seconds < 60) {
        return std::to_string(seconds) + " s";
    }
    if (seconds < 3'600) {
        return two(seconds / 60, " min", seconds % 60, " s");
    }
    if (seconds < 86'400) {
        return two(seconds / 3'600, " h", seconds % 3'600 / 60, " min");
    }
    return two(seconds / 86'400, " d", seconds % 86'400 / 3'600, " h");
}

std::string format_bytes(std::uint64_t bytes) {
    if (bytes < 1'024) {
        return std::to_string(bytes) + " B";
    }
    auto value = static_cast<double>(bytes);
    const char* unit = "";
    for (const char* next : {"KiB", "MiB", "GiB", "TiB"}) {
        if (value < 1'024) {
            break;
        }
        value /= 1'024;
        unit = next;
    }
    return decimal(value, 1) + " " + unit;
}

std::string format_count(std::uint64_t count) {
    std::string text = std::to_string(count);
    for (std::size_t from_end = 3; from_end < text.size(); from_end += 4) {
        text.insert(text.size() - from_end, ",");
    }
    return text;
}

std::string format_times(std::uint64_t count) {
    return count == 1 ? "once" : format_count(count) + " times";
}

std::string format_plural(std::uint64_t count, const std::string& noun) {
    return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

}  // namespace jetway::console
