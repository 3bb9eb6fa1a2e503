#include "router/events/event_log.h"

#include <algorithm>

namespace jetway::router {

// Busy routers fill the log within seconds. So a few recent warnings stay, for `doctor`.
void EventLog::add(const base::Report& report, base::Instant now) {
    entries_.push_back({++newest_, now, report});
    for (auto& [key, value] : entries_.back().report.fields) {
        value.resize(std::min(value.size(), longest_value));
    }
    if (entries_.size() > most) {
        constexpr std::ptrdiff_t spared_max = 128;
        constexpr base::Duration spared_time = std::chrono::minutes(5);
        const auto end = entries_.begin() + spared_max;
        const auto dropped = std::find_if(entries_.begin(), end, [&](const Entry& entry) {
            return entry.report.level < base::Report::Level::warning ||
                   now - entry.at > spared_time;
        });
        entries_.erase(dropped != end ? dropped : entries_.begin());
    }
}

// The index of the first entry with a number above `after`.
std::size_t EventLog::index_after(std::uint64_t after) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(entries_, after, {}, &Entry::number) -
                                    entries_.begin());
}

EventLog::Page EventLog::read(std::uint64_t after, base::Report::Level level,
                              std::size_t limit) const {
    Page page;
    page.next = std::min(after, newest_);
    for (std::size_t i = index_after(after); i < entries_.size() && page.entries.size() < limit;
         ++i) {
        page.missed += entries_[i].number - page.next - 1;
        page.next = entries_[i].number;
        if (entries_[i].report.level >= level) {
            page.entries.push_back(&entries_[i]);
        }
    }
    return page;
}

EventLog::Page EventLog::last(base::Report::Level level, std::size_t limit) const {
    Page page;
    page.next = newest_;
    for (auto entry = entries_.rbegin(); entry != entries_.rend() && page.entries.size() < limit;
         ++entry) {
        if (entry->report.level >= level) {
            page.entries.push_back(&*entry);
        }
    }
    std::reverse(page.entries.begin(), page.entries.end());
    return page;
}

bool EventLog::has(std::uint64_t after, base::Report::Level level) const {
    const auto from = entries_.begin() + static_cast<std::ptrdiff_t>(index_after(after));
    return std::any_of(from, entries_.end(),
                       [level](const Entry& entry) { return entry.report.level >= level; });
}

}  // namespace jetway::router
