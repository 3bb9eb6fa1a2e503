// SubscribeRequest: the filter and the options of `subscribe` (docs/protocol.md, "TOPIC").
#pragma once

#include <array>
#include <set>

#include "envelope/cursor.h"
#include "router/topics/sequence.h"

namespace jetway::router::topics {

struct SubscribeRequest {
    std::string filter;
    bool is_latest = false;
    bool is_direct = false;
    bool takes_rounds = false;
    std::uint64_t age_ms = 0;
    std::map<std::string, Start> after;                  // by source
    std::map<std::string, std::set<std::string>> shown;  // the same
};

base::Result<SubscribeRequest> read_subscribe(envelope::Cursor from);

using Position = std::array<std::uint8_t, 16>;
Position position_of(std::uint64_t incarnation, std::uint64_t serial);

}  // namespace jetway::router::topics
