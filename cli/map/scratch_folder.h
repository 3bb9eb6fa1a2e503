// ScratchFolder: a private folder under $TMPDIR that doesn't outlast this process. If the process is
// killed, a child removes it. After a power loss, the next ScratchFolder does.
#pragma once

#include <memory>
#include <string>

#include "cli/map/disk.h"
#include "runtime/io/files/file_lock.h"
#include "runtime/io/processes/child_pipe.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

class ScratchFolder {
public:
    explicit ScratchFolder(io::Loop& loop) : loop_(loop) {}
    ~ScratchFolder();
    ScratchFolder(const ScratchFolder&) = delete;
    ScratchFolder& operator=(const ScratchFolder&) = delete;

    // Makes a folder inside it, and returns that one's path.
    base::Result<std::string> make(const std::string& name);
    // The largest number before the first make().
    std::uint64_t free_bytes() const { return free_bytes_in(path_); }

private:
    base::Result<void> create();

    io::Loop& loop_;
    std::string path_;
    io::FileLock lock_;
    io::ChildPipe lifeline_;
    std::unique_ptr<io::Process> remover_;
};

}  // namespace jetway::cli
