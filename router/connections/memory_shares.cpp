#include "router/connections/memory_shares.h"

namespace jetway::router {

TerminalId MemoryShares::note(TerminalId id, const std::string& group, std::size_t bytes,
                              std::size_t most) {
    if (const auto found = rows_.find(id); found != rows_.end()) {
        const auto sum = sums_.find(found->second.group);
        sum->second -= found->second.bytes;
        if (sum->second == 0) {
            sums_.erase(sum);
        }
        rows_.erase(found);
    }
    if (bytes == 0) {
        return 0;
    }
    rows_.emplace(id, Row{group, bytes});
    std::size_t& sum = sums_[group];
    sum += bytes;
    if (sum <= most) {
        return 0;
    }
    TerminalId longest = id;
    for (const auto& [other, row] : rows_) {
        if (row.group == group && row.bytes > rows_.at(longest).bytes) {
            longest = other;
        }
    }
    return longest;
}

}  // namespace jetway::router
