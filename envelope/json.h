// Converts msgpack to JSON and back, for people and scripts.
//
// JSON has no byte strings, and all its keys are text. So some values change on the way to JSON:
// bin becomes {"base64": "…"}, an extension {"extension": type, "base64": "…"}, a number that
// isn't finite {"float": "NaN"}, and a key that isn't text is written as JSON text. Input from the
// network is safe: depth and number of values are limited, and nothing is thrown.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"
#include "envelope/envelope.h"

namespace jetway::envelope {

using Json = nlohmann::ordered_json;

inline constexpr std::size_t max_json_depth = 100;
inline constexpr std::size_t max_json_values = 1'000'000;
inline constexpr std::size_t max_json_key_text = std::size_t{4}
                                                 << 20U;  // of all keys that aren't text

// Converts the msgpack value in `raw`. Errors have the code `bad-data`.
base::Result<Json> to_json(base::ByteView raw);

// The `data` of an answer, or null if it has none. For an error envelope, the result is its error.
base::Result<Json> answer_of(const EnvelopeView& view);

// Appends the value as msgpack.
void append_json(base::Bytes& to, const Json& value);

// Reads JSON text. Errors have the code `bad-data` and say where the mistake is.
base::Result<Json> parse_json(std::string_view text);

// Writes one line of JSON text. Bytes that aren't UTF-8 are replaced.
std::string write_json(const Json& value);

// The same as write_json(*to_json(raw)), but much faster: for long answers of routers.
base::Result<std::string> json_text(base::ByteView raw);

}  // namespace jetway::envelope
