// The configuration of the HAProxy that a router runs for services with HTTP rules
// (docs/ingress.md). Both of its sides are Unix sockets of that router, and each connection
// begins with a line of the PROXY protocol that stands for the caller.
#pragma once

#include <cstdint>
#include <string>

#include "faces/ingress/service_rules.h"

namespace jetway::ingress {

// The destination port in the PROXY line of a message. Its response then names the instance.
constexpr std::uint16_t port_of_messages = 1;
constexpr std::uint16_t port_of_streams = 80;
constexpr std::string_view instance_field = "x-jetway-instance";

// Where HAProxy takes the connections for a service.
std::string frontend_socket(const Folder& folder, std::string_view service);

// `services` has those that the rules of others lead to, too. A new `generation` makes HAProxy
// reload, which retires all its connections to instances.
HaproxyConfig service_proxy_config(const Services& services, const Folder& folder,
                                   std::uint64_t generation = 0);

}  // namespace jetway::ingress
