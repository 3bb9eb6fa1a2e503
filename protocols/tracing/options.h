// The `tracing` settings of the deployment file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/address.h"

namespace jetway::tracing {

inline constexpr std::uint32_t million = 1'000'000;

struct Options {
    std::string endpoint{};  // the collector's URL; empty: no tracing
    std::uint32_t sampled_per_million = million / 100;
    std::size_t max_rate = 100;  // traces that a router starts in a second

    bool is_on() const { return !endpoint.empty(); }
};

struct Collector {
    base::Address server;
    bool is_encrypted = false;
    std::string path;
};

// `http://HOST[:PORT][/PATH]`, or the same with https. Without a path it is OTLP's `/v1/traces`.
std::optional<Collector> parse_endpoint(std::string_view url);

}  // namespace jetway::tracing
