#include "cli/map/scratch_folder.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>

#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

ScratchFolder::~ScratchFolder() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
}

base::Result<void> ScratchFolder::create() {
    constexpr const char* prefix = "jetway-files-";
    // Hosts that share a folder may not see each other's locks, so theirs must also be old.
    // The name has no dot, because commands cut extensions off paths, as in `${JETWAY_IN%%.*}`.
    const std::string own_prefix =
        prefix + envelope::sha256_hex(base::as_bytes(io::host_name())).substr(0, 8) + "-";
    const std::time_t a_week_ago =
        std::time(nullptr) - std::chrono::seconds(std::chrono::weeks(1)).count();
    const char* chosen = std::getenv("TMPDIR");
    std::error_code failed;
    const std::filesystem::path parent =
        std::filesystem::absolute(chosen != nullptr && *chosen != '\0' ? chosen : "/tmp", failed);
    for (std::filesystem::directory_iterator entry(parent, failed), end; !failed && entry != end;
         entry.increment(failed)) {
        const std::filesystem::path& path = entry->path();
        const std::string name = path.filename();
        struct stat found {};
        // An empty one may be so new that it has no lock yet.
        if (std::error_code ignored;
            name.starts_with(prefix) && ::lstat(path.c_str(), &found) == 0 &&
            S_ISDIR(found.st_mode) && found.st_uid == ::geteuid() &&
            (name.starts_with(own_prefix) || found.st_mtime < a_week_ago) &&
            !std::filesystem::is_empty(path, ignored) && io::lock_file(path, {})) {
            std::filesystem::remove_all(path, ignored);
        }
    }
    std::string path = parent / (own_prefix + "XXXXXX");
    if (::mkdtemp(path.data()) == nullptr) {
        return base::Error{"failed", "can't make a folder in " + parent.string() + ": " +
                                         std::strerror(errno) + ". Set TMPDIR"};
    }
    path_ = path;
    base::Result<io::FileLock> lock = io::lock_file(path_, {});
    base::Result<io::ChildPipe> pipe =
        lock ? io::ChildPipe::open(loop_, io::ChildPipe::Use::input) : lock.error();
    if (!pipe) {
        return pipe.error();
    }
    lock_ = std::move(*lock);
    lifeline_ = std::move(*pipe);
    io::SpawnOptions spawn;
    spawn.args = {"/bin/sh", "-c", R"(trap '' HUP INT TERM; read -r _; rm -rf -- "$0")", path_};
    spawn.stdio = io::SpawnOptions::Stdio::sockets;
    spawn.input_socket = spawn.output_socket = spawn.error_socket = lifeline_.child_side->get();
    spawn.own_group = true;
    auto remover = io::Process::spawn(loop_, std::move(spawn), [](int, int) {});
    remover_ = remover ? std::move(*remover) : nullptr;
    return {};
}

base::Result<std::string> ScratchFolder::make(const std::string& name) {
    base::Result<void> done =
        path_.empty() || io::is_missing(path_) ? create() : base::Result<void>();
    std::string path = path_ + "/" + name;
    if (done && ::mkdir(path.c_str(), 0700) != 0) {
        done = base::Error{"failed", "can't make " + path + ": " + std::strerror(errno)};
    }
    return done ? base::Result<std::string>(std::move(path)) : done.error();
}

}  // namespace jetway::cli
