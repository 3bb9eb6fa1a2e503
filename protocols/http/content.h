// What the bytes of a body or a field mean: media types, character sets and content codings
// (RFC 9110, section 8).
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "protocols/http/http_head.h"

namespace jetway::http {

// The value of Content-Type, in lower case.
struct MediaType {
    std::string name;  // `text/html`
    std::string charset;

    // True for one JSON value, and false for a sequence such as `application/x-ndjson`.
    bool is_json() const;
};

MediaType parse_media_type(std::string_view value);
MediaType media_type_of(const HttpHead& head);

// True if the body has a content coding, such as gzip.
bool is_compressed(const HttpHead& head);

// Converts from UTF-8 (also if `charset` is empty), ISO-8859-1 and Windows-1252. Of other character
// sets it takes only ASCII. Returns nothing if it can't convert the bytes.
std::optional<std::string> to_utf8(std::string_view bytes, std::string_view charset);

}  // namespace jetway::http
