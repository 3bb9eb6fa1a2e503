#include "base/text_decoder.h"

#include <utf8.h>

#include <iterator>
#include <utility>

namespace jetway::base {

std::string_view take_line(std::string_view& text) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    return line;
}

bool append_utf16(std::string& text, std::u16string_view units) {
    try {
        utf8::utf16to8(units.begin(), units.end(), std::back_inserter(text));
        return true;
    } catch (const utf8::exception&) {
        return false;
    }
}

bool has_utf16_mark(std::string_view bytes) {
    return bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF");
}

Result<std::string> TextDecoder::feed(std::string_view bytes) {
    using std::string_view_literals::operator""sv;
    start_ += bytes.substr(0, 4 - start_.size());
    held_ += bytes;
    if (start_ == "\xFF\xFE\0\0"sv || start_ == "\0\0\xFE\xFF"sv) {
        return Error{"usage", "the text is UTF-32: save it as UTF-8"};
    }
    if (!is_utf16()) {
        const bool may_be_mark = !bytes.empty() && (start_ == "\xFF" || start_ == "\xFE");
        return may_be_mark ? std::string() : std::exchange(held_, {});
    }
    const std::size_t high = start_[0] == '\xFE' ? 0 : 1;
    std::u16string units;
    for (std::size_t at = 0; at + 2 <= held_.size(); at += 2) {
        units += static_cast<char16_t>(static_cast<unsigned char>(held_[at + high]) * 256 +
                                       static_cast<unsigned char>(held_[at + 1 - high]));
    }
    if (!units.empty() && units.back() >= 0xd800 && units.back() < 0xdc00) {
        units.pop_back();  // its other half is still to come
    }
    held_.erase(0, 2 * units.size());
    std::string text;
    if (!append_utf16(text, units) || (bytes.empty() && !held_.empty())) {
        return Error{"usage", "the text is UTF-16, but has half a character: save it as UTF-8"};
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
