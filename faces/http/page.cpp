#include "faces/http/page.h"

#include "faces/http/page_files.h"

namespace jetway::http {

namespace {

// Trusted Types forbid innerHTML and its kin, so no text from the mesh can become markup.
constexpr std::string_view content_security_policy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

std::string_view page_file_type(std::string_view name) {
    if (name.ends_with(".js")) {
        return "text/javascript; charset=utf-8";
    }
    if (name.ends_with(".css")) {
        return "text/css; charset=utf-8";
    }
    return name.ends_with(".svg") ? "image/svg+xml" : "text/html; charset=utf-8";
}

}  // namespace

// All URLs are relative to /ui, so that the page also works under a prefix of a reverse proxy.
std::optional<HttpResponse> page_response(std::string_view path) {
    constexpr std::string_view folder = "/ui/";
    HttpResponse response;
    if (path == folder || path == "/ui/index.html") {
        response.status = 308;
        response.fields.emplace_back("Location", "../ui");
        return response;
    }
    if (path != "/ui" && !path.starts_with(folder)) {
        return std::nullopt;
    }
    const std::string_view name = path == "/ui" ? "index.html" : path.substr(folder.size());
    response.body = embedded_file(name);
    if (response.body.empty()) {
        return std::nullopt;
    }
    response.type = page_file_type(name);
    response.fields.emplace_back("Content-Security-Policy", content_security_policy);
    response.fields.emplace_back("Referrer-Policy", "no-referrer");
    return response;
}

}  // namespace jetway::http
