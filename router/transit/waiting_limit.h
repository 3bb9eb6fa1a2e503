// The limit of a WaitingQueue that relies on HOLD.
#pragma once

#include <algorithm>

#include "router/transit/transit.h"
#include "terminal/options.h"

namespace jetway::router {

// Senders and links are slowed down by bytes, but a tiny envelope's entry takes ten times its size.
// So that batches in flight fit, a long queue may grow by the size of its further entries.
inline std::size_t with_room_for_entries(std::size_t bytes_max, const WaitingQueue& waiting,
                                         const terminal::Options& options) {
    constexpr std::size_t counted_entries_max = 1024;
    const std::size_t uncounted = waiting.size() - std::min(waiting.size(), counted_entries_max);
    return std::max(bytes_max, std::min(bytes_max + uncounted * WaitingQueue::entry_overhead,
                                        options.held / 4 * 3));
}

}  // namespace jetway::router
