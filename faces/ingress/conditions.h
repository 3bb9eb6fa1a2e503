// The conditions of routes and rules: how they are read, and how HAProxy tests them.
#pragma once

#include <string>
#include <string_view>

#include "config/section.h"
#include "faces/ingress/routing.h"

namespace jetway::ingress {

// Reads `host`, `path`, `header` and `to`.
Rule read_rule(const config::Section& section);
// Reads a path without blanks.
std::string read_path(const config::Section& section, std::string_view key);

// Why no request can meet the conditions; empty if one can.
std::string why_never_matches(const Rule& rule);
// True if `earlier` takes every request that `later` would.
bool shadows(const Rule& earlier, const Rule& later);

// `host blog.example, path /news`, for people.
std::string conditions_of(const Rule& rule);

struct Acls {
    std::string lines;  // that declare them
    std::string names;  // each after a blank
};
// They need the variable txn.host.
Acls acls_of(const Rule& rule, const std::string& prefix);

}  // namespace jetway::ingress
