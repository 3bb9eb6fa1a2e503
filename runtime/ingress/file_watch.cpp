#include "runtime/ingress/file_watch.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <utility>
#include <vector>

#include "config/yaml.h"
#include "runtime/io/files/file.h"

namespace jetway::ingress {

bool FileWatch::has_changed() {
    namespace fs = std::filesystem;
    std::error_code ignored;
    std::vector<fs::path> files{path_};
    for (const auto& entry : fs::directory_iterator(path_, ignored)) {
        files.push_back(entry.path());
    }
    std::sort(files.begin(), files.end());
    std::string state = "of ";
    for (const fs::path& file : files) {
        struct stat found {};
        static_cast<void>(::stat(file.c_str(), &found));  // a missing file is a state, too
        for (const auto number : std::initializer_list<std::int64_t>{
                 static_cast<std::int64_t>(found.st_dev), static_cast<std::int64_t>(found.st_ino),
                 found.st_size, found.st_mtim.tv_sec, found.st_mtim.tv_nsec, found.st_ctim.tv_sec,
                 found.st_ctim.tv_nsec}) {
            state += std::to_string(number) + " ";
        }
    }
    return std::exchange(state_, state) != state;
}

std::optional<std::string> FileWatch::read_if_changed() {
    const auto read = state_.empty() ? io::read_file : io::read_regular_file;
    if (!has_changed() && read_error_.empty()) {
        return std::nullopt;
    }
    base::Result<std::string> text = read(path_, config::max_yaml_bytes);
    if (text) {
        read_error_.clear();
        return std::move(*text);
    }
    if (std::exchange(read_error_, text.error().detail) != text.error().detail) {
        output_.complain("can't read the routing file: " + read_error_);
    }
    return std::nullopt;
}

}  // namespace jetway::ingress
