// Deployment files for tests.
#pragma once

#include <doctest/doctest.h>

#include <string>

#include "config/deployment.h"

namespace jetway::config::testing {

// Parses a text that has no problems.
inline Deployment valid(std::string_view text) {
    Checked checked = parse_deployment(text);
    for (const Problem& problem : checked.problems) {
        FAIL_CHECK(format(problem, "deployment.yml"));
    }
    REQUIRE(checked.deployment);
    return std::move(*checked.deployment);
}

// A file with machine b, and machine a with these lines. They start on line 4.
inline std::string text_of_a(const std::string& lines) {
    return "machines:\n  b:\n  a:\n" + lines;
}

}  // namespace jetway::config::testing
