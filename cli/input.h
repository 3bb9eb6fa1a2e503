// The one reader of the commands' input. It works if another program has made the descriptor
// non-blocking, and it leaves those flags as they are. Its errors have the code `usage` or `too-large`.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/text_decoder.h"
#include "runtime/io/loop/readable.h"

namespace jetway::cli {

constexpr std::size_t input_bytes_max = std::size_t{64} << 20U;  // more than any router takes

std::string environment(const char* name);  // empty if the variable isn't set
// Waits for some bytes. It returns none at the end.
base::Result<std::string> read_block(int descriptor);
base::Result<std::string> read_stdin();

// The lines of stdin. A line of text ends with LF, CR LF or CR, and may be UTF-16.
class LineInput {
public:
    struct Options {
        bool is_raw = false;  // lines are bytes, and end with LF
        // A longer line is skipped. The input fails if a line doesn't end within `input_bytes_max`.
        std::size_t line_bytes_max = input_bytes_max;
    };
    struct Line {
        std::string text;  // with the byte order mark that it may have
        bool is_too_long = false;
    };

    // With a loop, a turn of it ends when more input has come.
    LineInput(io::Loop* loop, Options options);

    // It never waits. Returns nothing at the end, after a failure, or while no line has come.
    std::optional<Line> next();
    bool has_ended() const { return failure_ || (has_read_all_ && at_ == unread_.size()); }
    bool has_read_all() const { return has_read_all_; }
    bool is_file() const { return watcher_ == nullptr; }
    bool is_utf16() const { return decoder_.is_utf16(); }
    std::uint64_t lines_read() const {
        return lines_read_;
    }  // also those that next() has not returned
    const std::optional<base::Error>& failure() const { return failure_; }

private:
    bool read_more();

    Options options_;
    bool has_loop_;
    std::unique_ptr<io::Readable> watcher_;
    base::TextDecoder decoder_;
    std::string unread_;
    std::size_t at_ = 0;
    std::size_t open_bytes_ = 0;  // since the last line end
    std::uint64_t lines_read_ = 0;
    std::uint64_t lines_taken_ = 0;
    bool is_after_cr_ = false;
    bool has_read_all_ = false;
    std::optional<base::Error> failure_;
};

}  // namespace jetway::cli
