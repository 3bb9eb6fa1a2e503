// Reading commands line by line.
#pragma once

#include <string>
#include <string_view>

#include "base/in_quotes.h"
#include "base/result.h"
#include "base/text_decoder.h"
#include "protocols/ninep/errors.h"

namespace jetway::svc {

using namespace ninep;
using base::take_line;

// EINVAL with the line, quoted, and what is wrong with it.
inline base::Error refused_line(std::string_view line, const std::string& why) {
    return error("EINVAL", base::in_quotes(line) + ": " + why);
}

}  // namespace jetway::svc
