#include "runtime/io/files/file.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "base/words.h"
#include "runtime/io/files/file_lock.h"
#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/handle.h"

namespace jetway::io {

base::Result<std::string> read_file(const std::string& path, std::size_t max_bytes) {
    const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) {
        return system_error(errno, "can't open " + path);
    }
    std::string contents;
    std::array<char, 65536> part{};
    ssize_t got = 0;
    while (contents.size() <= max_bytes) {
        got = ::read(file, part.data(), part.size());
        if (got > 0) {
            contents.append(part.data(), static_cast<std::size_t>(got));
        } else if (got == 0 || errno != EINTR) {
            break;
        }
    }
    const int error_number = errno;
    ::close(file);
    if (got < 0) {
        return system_error(error_number, "can't read " + path);
    }
    if (contents.size() > max_bytes) {
        return base::Error{"EFBIG",
                           path + " has more than " + std::to_string(max_bytes) + " bytes"};
    }
    return contents;
}

base::Result<void> refuse_special_file(const std::string& path) {
    struct stat found {};
    if (::stat(path.c_str(), &found) == 0 && (S_ISFIFO(found.st_mode) || S_ISCHR(found.st_mode))) {
        return base::Error{"EINVAL", path + " is a pipe or a device: expected a regular file"};
    }
    return {};
}

base::Result<std::string> read_regular_file(const std::string& path, std::size_t max_bytes) {
    const base::Result<void> regular = refuse_special_file(path);
    return regular ? read_file(path, max_bytes) : regular.error();
}

bool is_missing(const std::string& path) {
    struct stat found {};
    return ::lstat(path.c_str(), &found) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

namespace {

// Makes a new file, and locks it. If the path has a file already, that is either locked by another
// writer, or left over from an interrupted write.
base::Result<FileLock> make_locked_file(const std::string& path) {
    constexpr base::Duration lock_timeout = std::chrono::seconds(10);
    constexpr int attempts_max = 1'000;
    for (int attempt = 0; attempt < attempts_max; ++attempt) {
        int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
        const bool is_new = file >= 0;
        if (!is_new) {
            if (errno != EEXIST) {
                break;
            }
            file = ::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
            if (file < 0 && errno == ENOENT) {
                continue;
            }
        }
        FileLock lock = std::make_unique<Descriptor>(file);
        const base::Result<void> locked =
            file >= 0 ? lock_open_file(file, path, lock_timeout) : base::Result<void>();
        if (!locked) {
            if (locked.error().code != "ENOENT") {
                return locked.error();
            }
        } else if (is_new) {
            return lock;
        } else if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
            return system_error(errno, "can't make " + path);
        }
    }
    return system_error(errno, "can't make " + path);
}

// The file gets the owner and group of `former`, unless that is null.
base::Result<void> replace_file(const std::string& path, const std::string& contents, unsigned mode,
                                Durable durable, const struct stat* former) {
    const std::string beside = path + ".new";
    const base::Result<FileLock> lock = make_locked_file(beside);
    if (!lock) {
        return lock.error();
    }
    const int file = (*lock)->get();
    if (former != nullptr && ::fchown(file, former->st_uid, former->st_gid) != 0) {
        mode &= S_IRWXU;  // the group is another one now
    }
    int error_number = ::fchmod(file, mode) == 0 ? 0 : errno;
    std::size_t done = 0;
    while (error_number == 0 && done < contents.size()) {
        const ssize_t wrote = ::write(file, contents.data() + done, contents.size() - done);
        if (wrote >= 0) {
            done += static_cast<std::size_t>(wrote);
        } else if (errno != EINTR) {
            error_number = errno;
        }
    }
    if (error_number == 0 && durable == Durable::yes && ::fsync(file) != 0) {
        error_number = errno;
    }
    // NFS reports a full disk only at a close. Closing a copy keeps the lock.
    if (const int copy = ::fcntl(file, F_DUPFD_CLOEXEC, 0);
        copy >= 0 && ::close(copy) != 0 && error_number == 0) {
        error_number = errno;
    }
    if (error_number == 0 && ::rename(beside.c_str(), path.c_str()) != 0) {
        error_number = errno;
    }
    if (error_number != 0) {
        static_cast<void>(::unlink(beside.c_str()));
        return system_error(error_number, "can't write " + path);
    }
    return durable == Durable::yes ? sync_folder(folder_of(path)) : base::Result<void>();
}

base::Result<void> make_one_folder(const std::string& folder, mode_t mode) {
    if (::mkdir(folder.c_str(), mode) != 0) {
        return errno == EEXIST ? base::Result<void>()
                               : system_error(errno, "can't make the folder " + folder);
    }
    // Changes the mode by descriptor, so that no link can take the folder's place. A failure is
    // ignored, because some file systems have no modes.
    const Descriptor made(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    struct stat found {};
    if (::fstat(made.get(), &found) == 0 && (found.st_mode & mode) != mode) {
        static_cast<void>(::fchmod(made.get(), mode | (found.st_mode & S_ISGID)));
    }
    return sync_folder(folder_of(folder));
}

}  // namespace

base::Result<void> write_file(const std::string& path, const std::string& contents, unsigned mode,
                              Durable durable) {
    return replace_file(path, contents, mode, durable, nullptr);
}

base::Result<void> write_key_file(const std::string& path, const std::string& contents) {
    struct stat former {};
    const bool exists = ::lstat(path.c_str(), &former) == 0 && S_ISREG(former.st_mode);
    return replace_file(path, contents,
                        S_IRUSR | S_IWUSR | (exists ? former.st_mode & S_IRGRP : 0U), Durable::yes,
                        exists ? &former : nullptr);
}

base::Result<void> rename_file(const std::string& from, const std::string& to) {
    if (::rename(from.c_str(), to.c_str()) != 0) {
        return system_error(errno, "can't rename " + from);
    }
    const base::Result<void> synced = sync_folder(folder_of(to));
    return synced && folder_of(from) != folder_of(to) ? sync_folder(folder_of(from)) : synced;
}

base::Result<void> remove_file(const std::string& path, Durable durable) {
    if (is_missing(path)) {
        return {};  // on a read-only file system, unlink() would fail with EROFS
    }
    if (::unlink(path.c_str()) != 0) {
        return errno == ENOENT ? base::Result<void>() : system_error(errno, "can't remove " + path);
    }
    return durable == Durable::yes ? sync_folder(folder_of(path)) : base::Result<void>();
}

base::Result<void> sync_folder(const std::string& folder) {
    const Descriptor opened(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    // A folder can be writable without being readable, and some file systems can't sync folders.
    if ((opened.get() >= 0 && ::fsync(opened.get()) == 0) || errno == EACCES || errno == EINVAL ||
        errno == EBADF || errno == ENOTSUP || errno == EROFS) {
        return {};
    }
    return system_error(errno, "can't write the folder " + folder + " to the disk");
}

std::string folder_of(const std::string& path) {
    const auto slash = path.rfind('/');
    if (slash == std::string::npos) {
        return ".";
    }
    return slash == 0 ? "/" : path.substr(0, slash);
}

base::Result<void> make_folders(const std::string& folder) {
    struct stat found {};
    if (folder.empty() || ::stat(folder.c_str(), &found) == 0) {
        return {};
    }
    auto above = make_folders(folder_of(folder));
    if (!above) {
        return above;
    }
    const char* runtime = std::getenv("XDG_RUNTIME_DIR");
    const bool is_private = runtime != nullptr && *runtime != '\0' &&
                            folder.compare(0, std::string_view(runtime).size(), runtime) == 0;
    return make_one_folder(folder, is_private ? 0700 : 0755);
}

base::Result<void> make_private_folder(const std::string& folder) {
    const std::string path =
        folder.substr(0, std::max(folder.find_last_not_of('/') + 1, std::size_t{1}));
    const base::Result<void> above = make_folders(folder_of(path));
    return above ? make_one_folder(path, 0700) : above;
}

base::Result<void> check_folder(const std::string& folder) {
    const std::string above = folder_of(folder);
    struct stat parent {};
    struct stat found {};
    if (::stat(above.c_str(), &parent) != 0 || ::lstat(folder.c_str(), &found) != 0) {
        return system_error(errno, "can't look at the folder " + folder);
    }
    constexpr mode_t others = S_IWGRP | S_IWOTH;
    const uid_t user = ::geteuid();
    const auto is_ours = [user](const struct stat& one) {
        return one.st_uid == user || one.st_uid == 0;
    };
    if (is_ours(parent) && (parent.st_mode & others) == 0) {
        return {};  // nobody else could have made it
    }
    std::string why;
    if (!is_ours(parent) || (parent.st_mode & S_ISVTX) == 0) {
        why = "others can replace it, because they can write to " + above;
    } else if (!S_ISDIR(found.st_mode)) {
        why = "it is not a folder, but a link or a file";
    } else if (!is_ours(found)) {
        why = "it belongs to user " + std::to_string(found.st_uid) + ", not to you (user " +
              std::to_string(user) + ")";
    } else if ((found.st_mode & others) != 0) {
        why = "others can write to it: try chmod go-w " + base::shell_word(folder);
    } else {
        return {};
    }
    return base::Error{"unsafe-folder", "the folder " + folder + " is not safe: " + why +
                                            ". Remove it, or choose another place with --socket "
                                            "or XDG_RUNTIME_DIR"};
}

base::Result<void> make_own_folder(const std::string& folder) {
    base::Result<void> made = make_folders(folder);
    return made ? check_folder(folder) : made;
}

std::size_t most_open_files() {
    rlimit most{};
    return ::getrlimit(RLIMIT_NOFILE, &most) == 0 ? most.rlim_cur : 0;
}

void raise_most_open_files() {
    rlimit most{};
    if (::getrlimit(RLIMIT_NOFILE, &most) == 0 && most.rlim_cur < most.rlim_max) {
        most.rlim_cur = most.rlim_max;
        static_cast<void>(::setrlimit(RLIMIT_NOFILE, &most));
    }
}

}  // namespace jetway::io
