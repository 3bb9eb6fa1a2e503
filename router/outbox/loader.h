// Loader: reads what the outbox needs at its start, which is only the records of its queues. After
// damage, it reads all letters, and counts them anew.
#pragma once

#include <map>

#include "router/outbox/changes.h"

namespace jetway::router::outbox {

class Loader {
public:
    Read next_read() const;
    // Returns true when all is loaded. What must be corrected on the disk goes to `changes`.
    bool on_read(const std::vector<Row>& rows, Changes& changes);

    std::optional<Meta> meta;
    std::map<QueueId, QueueRecord> queues;
    std::string damage;  // empty if there was none

private:
    void read_records(const std::vector<Row>& rows, Changes& changes);
    void count(const Row& row, Changes& changes);

    Key count_from_ = 0;  // 0 until the records are read
    std::uint64_t expected_ = 0;
    std::uint64_t found_ = 0;
};

}  // namespace jetway::router::outbox
