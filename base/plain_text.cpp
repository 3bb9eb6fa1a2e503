#include "base/plain_text.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text_decoder.h"

namespace jetway::base {

namespace {

std::string without_invisibles(std::string_view text) {
    using Replacement = std::pair<std::string_view, std::string_view>;
    constexpr std::array<Replacement, 5> replacements{
        {{"\uFEFF", ""}, {"\u200B", ""}, {"\u00A0", " "}, {"\r\n", "\n"}, {"\r", "\n"}}};
    std::string result;
    while (!text.empty()) {
        const auto* found = std::ranges::find_if(
            replacements, [text](const Replacement& one) { return text.starts_with(one.first); });
        result += found == replacements.end() ? text.substr(0, 1) : found->second;
        text.remove_prefix(found == replacements.end() ? 1 : found->first.size());
    }
    return result;
}

}  // namespace

std::string plain_text(std::string_view bytes) {
    const Result<std::string> decoded = decode_text(bytes);
    std::string text;
    for (const char c : without_invisibles(decoded ? *decoded : bytes) + "\n") {
        if (c == '\n') {
            text.erase(text.find_last_not_of(" \t") + 1);
        }
        if (c != '\n' || !text.empty()) {
            text += c;
        }
    }
    while (text.ends_with("\n\n")) {
        text.pop_back();
    }
    return text;
}

std::string trimmed_text(std::string_view bytes) {
    std::string text;
    for (const char c : plain_text(bytes)) {
        if ((c != ' ' && c != '\t') || (!text.empty() && text.back() != '\n')) {
            text += c;
        }
    }
    if (!text.empty()) {
        text.pop_back();
    }
    return text;
}

}  // namespace jetway::base
