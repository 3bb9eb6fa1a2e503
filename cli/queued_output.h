// QueuedOutput: while it exists, print() and complain() don't wait for their reader. It is for
// commands that serve others, whose output is a log. Lines that don't fit into the queue
// (runtime/io/processes/output.h) are dropped, and a later line on stderr says how many.
#pragma once

#include <cstdint>
#include <cstdio>
#include <string_view>

#include "runtime/io/processes/output.h"

namespace jetway::cli {

class QueuedOutput {
public:
    // A process has one at a time.
    explicit QueuedOutput(io::Loop& loop);
    ~QueuedOutput();
    QueuedOutput(const QueuedOutput&) = delete;
    QueuedOutput& operator=(const QueuedOutput&) = delete;

    // Writes to `stdout` or `stderr`. Without a QueuedOutput, it blocks.
    static void write(std::FILE* to, std::string_view text);
    // True if stdout has taken everything. Then the next text is not dropped.
    bool is_flushed() const { return out_.is_flushed(); }

private:
    void queue(io::Output& to, std::string_view text);

    io::Output out_;
    io::Output err_;
    std::uint64_t unreported_ = 0;  // dropped lines
};

}  // namespace jetway::cli
