// EventLog: the last events of this router. Each has a number, one higher than the one before.
//
// It keeps 4,096 events of all levels. A reader gives the number of the last event it has, reads at
// its own pace, and is told how many events it missed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "base/report.h"
#include "base/time.h"

namespace jetway::router {

class EventLog {
public:
    static constexpr std::size_t most = 4'096;
    static constexpr std::size_t longest_value = 512;  // bytes of a field; more is cut off

    struct Entry {
        std::uint64_t number = 0;  // 1 for the first since the router's start
        base::Instant at{};
        base::Report report;
    };

    void add(const base::Report& report, base::Instant now);

    struct Page {
        std::vector<const Entry*> entries;  // the oldest first; valid until the next add()
        std::uint64_t next = 0;             // `after` for the next page
        std::uint64_t missed = 0;           // how many events after `after` are no longer kept
    };
    // Events with a number above `after`, and this level or a higher one.
    Page read(std::uint64_t after, base::Report::Level level, std::size_t limit) const;
    // The latest events of this level or a higher one.
    Page last(base::Report::Level level, std::size_t limit) const;
    // True if read() would find an event.
    bool has(std::uint64_t after, base::Report::Level level) const;

    std::uint64_t newest() const { return newest_; }

private:
    std::size_t index_after(std::uint64_t after) const;

    std::deque<Entry> entries_;
    std::uint64_t newest_ = 0;
};

}  // namespace jetway::router
