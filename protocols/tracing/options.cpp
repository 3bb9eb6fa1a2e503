#include "protocols/tracing/options.h"

#include <algorithm>

namespace jetway::tracing {

std::optional<Collector> parse_endpoint(std::string_view url) {
    const bool is_encrypted = url.starts_with("https://");
    const auto is_invalid = [](char c) { return c <= ' ' || c > '~' || c == '#'; };
    if ((!is_encrypted && !url.starts_with("http://")) || std::ranges::any_of(url, is_invalid)) {
        return std::nullopt;
    }
    url = url.substr(std::string_view(is_encrypted ? "https://" : "http://").size());
    const std::string_view path = url.substr(std::min(url.find('/'), url.size()));
    std::string place(url.substr(0, url.size() - path.size()));
    if (place.ends_with(']') || place.find(':') == std::string::npos) {
        place += is_encrypted ? ":443" : ":80";
    }
    base::Result<base::Address> server = base::parse_address("tcp://" + place);
    if (!server || place.find('@') != std::string::npos) {
        return std::nullopt;
    }
    return Collector{std::move(*server), is_encrypted,
                     std::string(path.size() > 1 ? path : "/v1/traces")};
}

}  // namespace jetway::tracing
