// FileWatch: tells whether a file has changed, or a file in a folder, by inodes, sizes and times.
#pragma once

#include <optional>
#include <string>

#include "runtime/ingress/output.h"

namespace jetway::ingress {

class FileWatch {
public:
    FileWatch(std::string path, const Output& output) : output_(output), path_(std::move(path)) {}

    // True if something is different from the last call; always true the first time.
    bool has_changed();
    // The text of a routing file that has changed. If it can't be read, this complains once, and
    // the next call tries again. Only the first call reads a pipe.
    std::optional<std::string> read_if_changed();
    // Another text for each state.
    const std::string& state() const { return state_; }

private:
    const Output& output_;
    std::string path_;
    std::string state_;
    std::string read_error_;
};

}  // namespace jetway::ingress
