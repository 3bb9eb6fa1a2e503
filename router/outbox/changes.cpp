#include "router/outbox/changes.h"

#include <algorithm>

namespace jetway::router::outbox {

void Changes::put(QueueRecord& queue, Shelf shelf, Serial serial, const Letter& letter) {
    job_.puts.push_back({key_of(queue.id, shelf, serial), pack(letter)});
    const std::size_t size = job_.puts.back().value.size();
    queue.stocks[shelf].add(size);
    totals[shelf].add(size);
    bytes_ += size + Stock::row_overhead;
    touch(queue.id);
}

void Changes::erase(QueueRecord& queue, Shelf shelf, Serial serial, std::size_t size) {
    erase(key_of(queue.id, shelf, serial));
    queue.stocks[shelf].remove(size);
    totals[shelf].remove(size);
    touch(queue.id);
}

void Changes::erase(Key key) {
    if (job_.erases.empty() || job_.erases.back().end != key) {
        job_.erases.push_back({key, key});
    }
    ++job_.erases.back().end;
}

bool Changes::is_erased(Key key) const {
    return std::ranges::any_of(
        job_.erases, [key](const Range& one) { return key >= one.first && key < one.end; });
}

DiskJob Changes::begin_commit() {
    ++begun_;
    bytes_ = 0;
    is_urgent_ = false;
    return std::exchange(job_, {});
}

}  // namespace jetway::router::outbox
