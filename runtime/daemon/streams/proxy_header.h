// The header of HAProxy's PROXY protocol, version 2. It tells a server who has connected.
#pragma once

#include <string>
#include <string_view>

#include "base/bytes.h"

namespace jetway::daemon {

struct ProxiedCaller {
    std::string_view source{};       // `ip:port`; anything else counts as 127.0.0.1:0
    std::string_view destination{};  // the same
    std::string_view machine{};
    bool is_authenticated = false;   // the machine, by its certificate
    std::string_view tls_version{};  // of its tunnel; empty stands for TLS 1.3
};

base::Bytes proxy_header(const ProxiedCaller& caller);
// For health checks, which have no caller.
base::Bytes local_proxy_header();

}  // namespace jetway::daemon
