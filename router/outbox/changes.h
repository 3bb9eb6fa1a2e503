// Changes: what the next commit will write, and the totals that the table then has. Commits are numbered,
// so that a caller can wait for one.
#pragma once

#include <set>

#include "router/outbox/format.h"

namespace jetway::router::outbox {

class Changes {
public:
    using Commit = std::uint64_t;

    // These two also count the letter in its queue. `size` is that of its row.
    void put(QueueRecord& queue, Shelf shelf, Serial serial, const Letter& letter);
    void erase(QueueRecord& queue, Shelf shelf, Serial serial, std::size_t size);
    void erase(Key key);
    bool is_erased(Key key) const;
    // The next commit writes the queue's record, or erases it if the queue has ended.
    void touch(QueueId queue) { touched_.insert(queue); }

    // Both return the number of the next commit. Unless somebody hurries, that waits for more changes.
    Commit next() const { return begun_ + 1; }
    Commit hurry() {
        is_urgent_ = true;
        return next();
    }
    bool is_committed(Commit commit) const { return commit <= committed_; }
    bool is_urgent() const { return is_urgent_; }
    bool empty() const { return !is_urgent_ && touched_.empty() && !job_.has_changes(); }
    std::size_t bytes() const { return bytes_; }

    std::set<QueueId> take_touched() { return std::exchange(touched_, {}); }
    DiskJob begin_commit();
    void on_committed() { committed_ = begun_; }

    Stocks totals;

private:
    DiskJob job_;
    std::set<QueueId> touched_;
    std::size_t bytes_ = 0;
    Commit begun_ = 0;
    Commit committed_ = 0;
    bool is_urgent_ = false;
};

}  // namespace jetway::router::outbox
