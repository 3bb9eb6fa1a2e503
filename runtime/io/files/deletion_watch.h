// DeletionWatch: tells whether a file may have been deleted or moved, without asking its file system.
// That one may be a file server that has stalled. The kernel keeps the present path of each open file
// in memory, and /proc shows it.
#pragma once

#include <memory>
#include <string>

#include "runtime/io/loop/descriptor.h"

namespace jetway::io {

class DeletionWatch {
public:
    // Watches the file that has this path now. Blocking.
    void watch(const std::string& path);
    // It asks the file system only after a change, or without /proc.
    bool is_missing();

private:
    std::string present_path() const;

    std::string path_;
    std::string first_path_;  // as /proc has shown it
    std::unique_ptr<Descriptor> file_;
};

}  // namespace jetway::io
