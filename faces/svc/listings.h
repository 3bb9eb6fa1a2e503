// The answers of control requests as text for scripts: fields separated by blanks, without
// headings.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace jetway::svc {

using Json = nlohmann::ordered_json;

// The value as text without blanks, so that it is one field of a line.
std::string one_word(const Json& value);

// A line for each element of the list `key`, with its values in their order. Inner lists are joined
// by commas, an empty value is `-`, and blanks in a value become `_`.
std::string rows_text(const Json& answer, std::string_view key);

// A line `key value` for each value, or `key.inner value` if it is in a map. The schema is left
// out.
std::string fields_text(const Json& answer);

}  // namespace jetway::svc
