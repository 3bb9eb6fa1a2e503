// QueuedOutput: while it exists, print() and complain() don't wait for their reader. It is for
// commands that serve others, whose output is a log. Lines that don't fit into the queue
// (runtime/io/processes/output.h) are dropped, and a later line on stderr says how many.
#pragma once

#include <cstdint>
#include <cstdio>
#include <memory>
#include <string_view>

#include "runtime/io/loop/readable.h"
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
    bool has_dropped() const { return out_.dropped() > 0; }

private:
    void queue(io::Output& to, std::string_view text);

    io::Output out_;
    io::Output err_;
    std::uint64_t unreported_ = 0;  // dropped lines
};

// Notices that nobody takes stdout any more, for a command that would otherwise follow something for ever.
class ReaderWatch {
public:
    // A turn of the loop ends when the reader of a pipe goes.
    explicit ReaderWatch(
        io::Loop& loop, std::function<void()> on_gone = [] {});
    bool is_gone() const { return is_gone_ || std::ferror(stdout) != 0; }

private:
    std::unique_ptr<io::Readable> pipe_;
    bool is_gone_ = false;
};

}  // namespace jetway::cli
