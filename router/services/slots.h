// The slots of a registered server (docs/jobs.md). They are stored and announced as capabilities.
#pragma once

#include <algorithm>
#include <charconv>
#include <string>

#include "envelope/service_entry.h"

namespace jetway::services {

inline constexpr std::uint32_t slots_max = 65'535;
inline constexpr std::string_view slots_prefix = "jetway:slots=";
// The route table has only the hashes of capabilities, so a catalog adds this one. The worker that a
// router attaches for its server has it, too.
inline constexpr std::string_view slots_marker = "jetway:pooled";
// A catalog adds this one for an http:// server: its router takes queries (router/table/queries.h).
inline constexpr std::string_view queries_marker = "jetway:queries";
inline constexpr std::string_view rewrite_host_option = "jetway:rewrite-host";
inline constexpr std::string_view finish_requests_option = "jetway:finish-requests";

inline std::string slots_capability(std::uint64_t slots) {
    return std::string(slots_prefix) + std::to_string(slots);
}

// Returns 0 if it has none.
inline std::uint32_t slots_of(const envelope::ServiceEntry& server) {
    std::uint32_t slots = 0;
    for (const std::string& one : server.capabilities) {
        if (one.starts_with(slots_prefix)) {
            std::from_chars(one.data() + slots_prefix.size(), one.data() + one.size(), slots);
        }
    }
    return std::min(slots, slots_max);
}

inline bool is_worker_of_server(const envelope::ServiceEntry& instance) {
    return std::ranges::count(instance.capabilities, slots_marker) > 0 && slots_of(instance) == 0;
}

}  // namespace jetway::services
