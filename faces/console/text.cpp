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

std::string decimal(double value, int digits) {
    std::array<char, 48> text{};
    const int size = std::snprintf(text.data(), text.size(), "%.*f", digits, value);
    return {text.data(), static_cast<std::size_t>(size)};
}

}  // namespace

std::string printable(std::string_view text) {
    constexpr std::string_view replacement = "\xef\xbf\xbd";
    std::string result;
    result.reserve(text.size());
    while (!text.empty()) {
        const CodePoint one = base::first_code_point(text);
        if (one.size == 0 || is_control(one.value)) {
            result += replacement;
        } else {
            result += text.substr(0, one.size);
        }
        text.remove_prefix(std::max<std::size_t>(1, one.size));
    }
    return result;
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
    std::string result;
    result.reserve(text.size() + 1);
    for (std::string_view rest = text; !rest.empty();) {
        const CodePoint one = base::first_code_point(rest);
        if (one.size > 0 && is_control(one.value)) {
            result += "\\u" + base::to_hex(base::Bytes{static_cast<std::uint8_t>(one.value >> 8U),
                                                       static_cast<std::uint8_t>(one.value)});
        } else {
            result += rest.substr(0, one.size);
        }
        rest.remove_prefix(std::max<std::size_t>(1, one.size));
    }
    return result;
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
