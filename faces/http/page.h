// The web page at /ui (docs/admin.md). Its files are in page/. It gets its data from the admin API.
#pragma once

#include <optional>
#include <string_view>

#include "protocols/http/http.h"

namespace jetway::http {

// The response to a GET, if the path belongs to the page.
std::optional<HttpResponse> page_response(std::string_view path);

}  // namespace jetway::http
