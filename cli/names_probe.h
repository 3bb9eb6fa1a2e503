// How `jetway names` checks its result. Blocking.
#pragma once

#include <cstdint>

#include "config/deployment.h"

namespace jetway::cli {

enum class RouterDns : std::uint8_t { silent, answers, forwards };

// Asks the router until it does at least what is `wanted`, for a few seconds. Returns what it does.
RouterDns probe_router_dns(const config::NamesConfig& names, RouterDns wanted);

// True if a name of the mesh resolves within a few seconds, by way of /etc/resolv.conf.
bool mesh_names_resolve(const config::NamesConfig& names);

}  // namespace jetway::cli
