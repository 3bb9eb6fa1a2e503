// TypedLines: the lines that the user types, or another program writes to stdin, while this command
// does something else. It reads the next ones only after the last ones were taken. While the command
// runs in the background of a shell, it leaves the terminal to others.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "faces/console/line_reader.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/readable.h"
#include "runtime/io/loop/timer.h"

namespace jetway::cli {

class TypedLines {
public:
    explicit TypedLines(io::Loop& loop);

    // Nothing if no line has come since the last call.
    std::optional<std::string> next();
    // False if nothing will come any more.
    bool open() const { return stdin_ != nullptr && !ended_; }

private:
    void read_some();

    io::Loop& loop_;
    console::LineReader lines_{1'024};
    std::unique_ptr<io::Readable> stdin_;  // null if it is a file, such as /dev/null
    io::Timer in_foreground_;              // looks again whether we are
    bool watching_ = false;                // for input, or for the foreground
    bool ended_ = false;
};

}  // namespace jetway::cli
