// StreamRow: a byte stream that ends at this router. The daemon knows them, and lists them for the
// request `streams`.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"

namespace jetway::router {

struct StreamRow {
    std::uint64_t name = 0;  // the same at both ends
    std::string service;
    std::string from;     // who uses it: see owner_of()
    std::string machine;  // of the other end
    bool opened_here = false;
    std::string_view state;
    base::Instant since;
    std::uint64_t sent = 0;      // bytes that the program here has sent
    std::uint64_t received = 0;  // bytes that came for it
    std::size_t kept = 0;        // bytes that the other end has not received yet
    std::size_t unread = 0;      // bytes that the program here has not taken yet
};

using ListStreams = std::function<std::vector<StreamRow>()>;

}  // namespace jetway::router
