// Reads fields of an answer. A field that is missing or has another type is empty, 0 or false,
// because a router of another version may not have it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "envelope/json.h"

namespace jetway::console {

std::string text_at(const envelope::Json& object, std::string_view key);
std::uint64_t number_at(const envelope::Json& object, std::string_view key);
bool flag_at(const envelope::Json& object, std::string_view key);
const envelope::Json& object_at(const envelope::Json& object, std::string_view key);
const envelope::Json& list_at(const envelope::Json& object, std::string_view key);
// An array of texts as "a, b".
std::string joined_at(const envelope::Json& object, std::string_view key);

}  // namespace jetway::console
