#include "runtime/io/files/deletion_watch.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <climits>

#include "runtime/io/files/file.h"

namespace jetway::io {

std::string DeletionWatch::present_path() const {
    std::string path(PATH_MAX, '\0');
    const ssize_t size = ::readlink(("/proc/self/fd/" + std::to_string(file_->get())).c_str(),
                                    path.data(), path.size());
    return path.substr(0, static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
}

void DeletionWatch::watch(const std::string& path) {
    path_ = path;
    file_ = std::make_unique<Descriptor>(::open(path.c_str(), O_PATH | O_CLOEXEC));
    first_path_ = present_path();
}

bool DeletionWatch::is_missing() {
    if (!first_path_.empty() && !first_path_.ends_with(" (deleted)") &&
        present_path() == first_path_) {
        return false;
    }
    watch(path_);
    return io::is_missing(path_);
}

}  // namespace jetway::io
