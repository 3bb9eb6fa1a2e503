// The target of an HTTP request: its path, and the arguments behind `?`.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace jetway::http {

struct Query {
    // Both are decoded: `%2f` is a slash.
    std::string path;
    std::vector<std::pair<std::string, std::string>> args;
};

// Reads `/path?a=1&b=two+words`, also with `http://host` before it. Nothing if it is not a path, or
// if a `%` isn't followed by two hexadecimal digits.
std::optional<Query> read_target(std::string_view target);

std::optional<std::string> percent_decoded(std::string_view text);

// The host in a Host field, without port and brackets.
std::string_view host_of(std::string_view field);
// True for an IP address, false for a name, which DNS could lead anywhere.
bool is_address(std::string_view host);

// Writes each byte as `%XX`, unless it may stay.
std::string percent_encoded(std::string_view text, bool (*may_stay)(unsigned char));

}  // namespace jetway::http
