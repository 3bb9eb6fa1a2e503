// The files of the web page. scripts/cmake/page.cmake writes the definition.
#pragma once

#include <string_view>

namespace jetway::http {

// Empty if there is no such file.
std::string_view embedded_file(std::string_view name);

}  // namespace jetway::http
