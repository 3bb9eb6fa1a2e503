// A quick pass over a YAML text before yaml-cpp gets it. That parser scans up to a closing bracket before
// it reports the opening one, and keeps hundreds of bytes for each value on the way.
#pragma once

#include <optional>
#include <string>

#include "config/problem.h"

namespace jetway::config {

// Refuses a text that surely has too many values or open brackets. It replaces the comments of JSON by
// blanks, and refuses them between the brackets of YAML, where they would become a value.
std::optional<Problem> survey(std::string& text);

}  // namespace jetway::config
