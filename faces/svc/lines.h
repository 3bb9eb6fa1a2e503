// Reading commands line by line.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "base/in_quotes.h"
#include "base/result.h"
#include "protocols/ninep/errors.h"

namespace jetway::svc {

using namespace ninep;

// Removes the first line from `text` and returns it without its newline.
inline std::string_view take_line(std::string_view& text) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    return line;
}

// EINVAL with the line, quoted, and what is wrong with it.
inline base::Error refused_line(std::string_view line, const std::string& why) {
    return error("EINVAL", base::in_quotes(line) + ": " + why);
}

}  // namespace jetway::svc
