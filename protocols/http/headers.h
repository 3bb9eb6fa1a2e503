// Converts between the fields of an HTTP message and the `headers` of an envelope. Both directions
// drop hop-by-hop fields (RFC 9110, section 7.6.1), and those that `dropped` names in lower case.
#pragma once

#include <set>
#include <span>
#include <string_view>

#include "base/bytes.h"
#include "protocols/http/http_head.h"

namespace jetway::http {

using FieldNames = std::span<const std::string_view>;

// True for a valid method or field name.
bool is_token(std::string_view text);
// True if the text has no control characters but tabs.
bool is_field_value(std::string_view text);

// A msgpack map, with `:status` for a response; empty if there are no headers. Repeated fields are
// joined with commas. Cookies have commas of their own, so each Set-Cookie gets a line.
base::Bytes headers_of(const HttpHead& head, FieldNames dropped = {});

// Skips the headers that aren't valid in HTTP, such as `:path`.
Fields fields_of(base::ByteView headers, FieldNames dropped);

// The names that `Connection` lists, in lower case.
std::set<std::string> connection_options(const Fields& fields);

}  // namespace jetway::http
