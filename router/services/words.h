// Words: reads texts that consist of words or of pairs, as policies and checks do.
#pragma once

#include <algorithm>
#include <string_view>
#include <utility>

namespace jetway::services {

// Removes the next part of `text`, up to one of `ends`, and returns it. Empty parts are skipped; the
// result is empty at the end.
inline std::string_view next_part(std::string_view& text, std::string_view ends) {
    text.remove_prefix(std::min(text.find_first_not_of(ends), text.size()));
    const std::string_view part = text.substr(0, text.find_first_of(ends));
    text.remove_prefix(part.size());
    return part;
}

// `name` and `value` for `name=value`, with any `mark` between them. The value can be missing.
inline std::pair<std::string_view, std::string_view> pair_of(std::string_view text, char mark) {
    const std::size_t end = std::min(text.find(mark), text.size());
    return {text.substr(0, end), text.substr(std::min(end + 1, text.size()))};
}

}  // namespace jetway::services
