#include "runtime/io/files/folder_rights.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "runtime/io/files/file.h"
#include "runtime/io/loop/handle.h"

namespace jetway::io {

namespace {

base::Result<void> restore_folder(const std::string& path, const struct stat& before) {
    struct stat found {};
    if (::lstat(path.c_str(), &found) == 0) {
        if (found.st_uid != before.st_uid && found.st_uid != 0 && found.st_uid != ::geteuid()) {
            return base::Error{"unsafe-folder",
                               path + " now belongs to user " + std::to_string(found.st_uid)};
        }
        return {};
    }
    if (!S_ISDIR(before.st_mode)) {
        return base::Error{"ENOENT", "the link " + path + " is gone"};
    }
    if (::mkdir(path.c_str(), S_IRWXU) != 0) {
        return system_error(errno, "can't make the folder " + path);
    }
    // By its descriptor, so that no link can take its place.
    const int folder = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (folder < 0) {
        return system_error(errno, "can't open the folder " + path);
    }
    const bool same_group =
        ::fchown(folder, before.st_uid, before.st_gid) == 0 || before.st_gid == ::getegid();
    const int failure =
        ::fchmod(folder, before.st_mode & (same_group ? 07777U : 07707U)) == 0 ? 0 : errno;
    ::close(folder);
    return failure == 0 ? sync_folder(folder_of(path))
                        : system_error(failure, "can't set the mode of " + path);
}

}  // namespace

FolderRights::FolderRights(std::string folder) : folder_(std::move(folder)) {
    std::filesystem::path path;
    for (const std::filesystem::path& part : std::filesystem::path(folder_)) {
        path /= part;
        struct stat found {};
        if (::lstat(path.c_str(), &found) == 0 &&
            (S_ISDIR(found.st_mode) || S_ISLNK(found.st_mode))) {
            known_.emplace_back(path.string(), found);
        }
    }
}

base::Result<void> FolderRights::restore() const {
    for (const auto& [path, before] : known_) {
        if (const base::Result<void> made = restore_folder(path, before); !made) {
            return made.error();
        }
    }
    return make_folders(folder_);
}

}  // namespace jetway::io
