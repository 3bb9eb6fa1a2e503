// The Python client inside the program, so that a worker needs nothing but Python and this file.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace jetway::cli {

// A zip for PYTHONPATH. With python_loader.py in it, an installed library wins.
std::string_view python_zip();

// Writes the zip into `folder`, and names it in the environment that `command` will inherit.
void supply_python_library(const std::string& folder, const std::vector<std::string>& command);

}  // namespace jetway::cli
