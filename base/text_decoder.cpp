#include "base/text_decoder.h"

#include <optional>
#include <utility>

namespace jetway::base {

namespace {

constexpr std::size_t undecided_bytes_max = std::size_t{64} << 10U;

bool is_high_surrogate(char32_t unit) {
    return unit >= 0xd800 && unit < 0xdc00;
}

bool is_low_surrogate(char32_t unit) {
    return unit >= 0xdc00 && unit < 0xe000;
}

void append_code_point(std::string& text, char32_t value) {
    const unsigned more = value < 0x80 ? 0 : value < 0x800 ? 1 : value < 0x10000 ? 2 : 3;
    const unsigned lead = more == 0 ? 0 : 0xff80U >> more;
    text += static_cast<char>(lead | (value >> (6 * more)));
    for (unsigned left = more; left > 0; --left) {
        text += static_cast<char>(0x80U | ((value >> (6 * (left - 1))) & 0x3fU));
    }
}

bool has_utf16_mark(std::string_view bytes) {
    return bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF");
}

// Text without a mark may be UTF-16 if it begins with a Latin letter in that form.
bool begins_like_utf16(std::string_view bytes) {
    return bytes.size() >= 2 && (bytes[0] == '\0') != (bytes[1] == '\0');
}

// Its first line end decides. Returns nothing before that.
std::optional<bool> has_utf16_line(std::string_view bytes) {
    const std::size_t at = bytes.find('\n');
    const bool is_big_endian = bytes[0] == '\0';
    if (at == std::string_view::npos || (!is_big_endian && at % 2 == 0 && at + 1 == bytes.size())) {
        return std::nullopt;
    }
    return (at % 2 == 1) == is_big_endian && bytes[at ^ 1U] == '\0';
}

}  // namespace

bool append_surrogate_pair(std::string& text, char32_t high, char32_t low) {
    if (!is_high_surrogate(high) || !is_low_surrogate(low)) {
        return false;
    }
    append_code_point(text, 0x10000 + ((high - 0xd800) << 10U) + (low - 0xdc00));
    return true;
}

bool is_utf16(std::string_view whole) {
    return has_utf16_mark(whole)
               ? whole.find('\0') < undecided_bytes_max
               : begins_like_utf16(whole) && has_utf16_line(whole).value_or(false);
}

Result<std::string> TextDecoder::feed(std::string_view bytes) {
    using std::string_view_literals::operator""sv;
    held_ += bytes;
    if (form_ == Form::unknown) {
        bool may_be_wide = has_utf16_mark(held_)
                               ? !base::is_utf16(held_)
                               : begins_like_utf16(held_) && !has_utf16_line(held_).has_value();
        for (const std::string_view mark : {"\xFF\xFE\0\0"sv, "\0\0\xFE\xFF"sv, "\xFE\xFF"sv}) {
            if (mark.size() == 4 && held_.starts_with(mark)) {
                return Error{"usage", "the text is UTF-32: save it as UTF-8"};
            }
            may_be_wide = may_be_wide || mark.starts_with(held_);
        }
        if (may_be_wide && !bytes.empty() && held_.size() < undecided_bytes_max) {
            return std::string();
        }
        const bool is_big_endian = held_.starts_with('\0') || held_.starts_with("\xFE\xFF");
        form_ = !base::is_utf16(held_) ? Form::bytes
                : is_big_endian        ? Form::big_endian
                                       : Form::little_endian;
    }
    return is_utf16() ? take_utf16(bytes.empty()) : std::exchange(held_, {});
}

Result<std::string> TextDecoder::take_utf16(bool is_last) {
    const auto unit_at = [this](std::size_t at) -> char32_t {
        const unsigned first = static_cast<unsigned char>(held_[at]);
        const unsigned second = static_cast<unsigned char>(held_[at + 1]);
        return form_ == Form::big_endian ? (first << 8U) | second : (second << 8U) | first;
    };
    std::string text;
    std::size_t at = 0;
    for (; at + 2 <= held_.size(); at += 2) {
        const char32_t unit = unit_at(at);
        if (!is_high_surrogate(unit) && !is_low_surrogate(unit)) {
            append_code_point(text, unit);
        } else if (at + 4 > held_.size()) {
            break;
        } else if (append_surrogate_pair(text, unit, unit_at(at + 2))) {
            at += 2;
        } else {
            return Error{"usage", "the text is UTF-16, but has half a character: save it as UTF-8"};
        }
    }
    held_.erase(0, at);
    if (is_last && !held_.empty()) {
        return Error{"usage", "the text is UTF-16, but ends within a character: save it as UTF-8"};
    }
    return text;
}

Result<std::string> decode_text(std::string_view whole) {
    TextDecoder decoder;
    const Result<std::string> most = decoder.feed(whole);
    const Result<std::string> rest = most ? decoder.feed({}) : most;
    return rest ? std::string(without_mark(*most + *rest)) : rest;
}

std::string_view without_mark(std::string_view line) {
    constexpr std::string_view mark = "\uFEFF";
    return line.substr(line.starts_with(mark) ? mark.size() : 0);
}

}  // namespace jetway::base
