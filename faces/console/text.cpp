#include "faces/console/text.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <iterator>

#include "envelope/json.h"

namespace jetway::console {

namespace {

using base::CodePoint;

struct Range {
    char32_t first;
    char32_t last;
};

// The common ranges of Unicode: enough to align names.
constexpr Range combining[] = {{0x300, 0x36f},   {0x483, 0x489},   {0x591, 0x5bd},
                               {0x200b, 0x200f}, {0x20d0, 0x20ff}, {0xfe00, 0xfe0f},
                               {0xfe20, 0xfe2f}};
constexpr Range wide[] = {{0x1100, 0x115f},   {0x2e80, 0x303e},   {0x3041, 0xa4cf},
                          {0xac00, 0xd7a3},   {0xf900, 0xfaff},   {0xfe30, 0xfe6f},
                          {0xff00, 0xff60},   {0xffe0, 0xffe6},   {0x1f300, 0x1f64f},
                          {0x1f680, 0x1f6ff}, {0x1f900, 0x1f9ff}, {0x20000, 0x3fffd}};

bool within(const Range* begin, const Range* end, char32_t value) {
    return std::any_of(begin, end, [value](const Range& range) {
        return value >= range.first && value <= range.last;
    });
}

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
    constexpr std::string_view digits = "0123456789abcdef";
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
            for (const char c : text.substr(0, size)) {
                const auto byte = static_cast<std::uint8_t>(c);
                result += {'\\', 'x', digits[byte >> 4U], digits[byte & 0x0fU]};
            }
        }
        text.remove_prefix(size);
    }
    return result + "`";
}

std::string json_line(const envelope::Json& value) {
    constexpr std::string_view digits = "0123456789abcdef";
    const std::string text = envelope::write_json(value);
    std::string result;
    result.reserve(text.size() + 1);
    for (std::string_view rest = text; !rest.empty();) {
        const CodePoint one = base::first_code_point(rest);
        if (is_control(one.value)) {
            result += "\\u";
            for (int shift = 12; shift >= 0; shift -= 4) {
                result += digits[(one.value >> shift) & 0x0fU];
            }
        } else {
            result += rest.substr(0, one.size);
        }
        rest.remove_prefix(one.size);
    }
    return result;
}

std::size_t width(std::string_view text) {
    std::size_t columns = 0;
    while (!text.empty()) {
        const CodePoint one = base::first_code_point(text);
        text.remove_prefix(std::max<std::size_t>(1, one.size));
        if (within(std::begin(combining), std::end(combining), one.value)) {
            continue;
        }
        columns += within(std::begin(wide), std::end(wide), one.value) ? 2U : 1U;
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
