// LineReader: makes lines of the bytes that a user or program sends to a debug terminal.
//
//     bytes "rou" "tes\r\n" --> line "routes"
//
// A line ends with LF, CR LF or CR NUL. Telnet's commands (RFC 854) are removed; Interrupt Process
// and Break give an empty line. A line that is longer than `most` bytes is reported once and
// skipped.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.h"

namespace jetway::console {

class LineReader {
public:
    explicit LineReader(std::size_t most) : most_(most) {}

    struct Line {
        std::string text;       // without its end; may be any bytes
        bool too_long = false;  // then `text` is empty
        // No line: after Ctrl-C, telnet discards all output until it gets `timing_mark` (RFC 860).
        bool wants_timing_mark = false;
    };

    static constexpr const char* timing_mark = "\xff\xfb\x06";  // IAC WILL TIMING-MARK

    void feed(base::ByteView bytes);
    // Input has ended. An unfinished last line counts as a line.
    void end();
    std::optional<Line> next();

    // Bytes that next() has not read yet.
    std::size_t waiting() const { return waiting_.size() - at_; }

private:
    // The part of a telnet command that comes next. Commands begin with IAC.
    enum class Telnet {
        none,
        command,
        option,
        requested_option,
        subnegotiation,
        subnegotiation_command
    };

    bool take_telnet(std::uint8_t byte, bool& ends_line);

    std::size_t most_;
    std::string waiting_;
    std::size_t at_ = 0;  // next byte to read
    std::string line_;
    bool skipping_ = false;
    bool after_return_ = false;
    Telnet telnet_ = Telnet::none;
    std::size_t negotiated_ = 0;  // bytes of the subnegotiation
};

}  // namespace jetway::console
