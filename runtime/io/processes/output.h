// Output: writes to stdout or stderr without waiting for the reader: a pipe, a socket or a terminal.
//
// Texts that the reader doesn't take wait in a bounded queue. Further ones are dropped whole, and
// counted. The flags of the descriptor stay as they are, because other processes share them.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "runtime/io/loop/timer.h"

namespace jetway::io {

class Output {
public:
    static constexpr std::size_t queued_bytes_max = std::size_t{256} << 10U;
    static constexpr base::Duration close_timeout = std::chrono::milliseconds(250);

    // The descriptor is borrowed.
    Output(Loop& loop, int descriptor);
    // Gives the reader `close_timeout` to take the rest.
    ~Output();
    Output(const Output&) = delete;
    Output& operator=(const Output&) = delete;

    // Returns false if the text is dropped. An empty queue takes a text of any size.
    bool write(std::string text);
    bool is_flushed() const { return queue_.empty(); }
    std::uint64_t dropped() const { return dropped_; }

private:
    enum class Kind { file, socket, reopened, shared };

    void flush();
    std::size_t write_some(std::string_view bytes) const;

    Loop& loop_;
    int descriptor_;
    Kind kind_ = Kind::file;
    std::deque<std::string> queue_;
    std::size_t queued_bytes_ = 0;
    std::size_t written_ = 0;  // bytes of the first text
    std::uint64_t dropped_ = 0;
    Timer retry_timer_;
};

}  // namespace jetway::io
