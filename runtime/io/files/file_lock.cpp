#include "runtime/io/files/file_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>
#include <thread>

#include "runtime/io/loop/handle.h"

namespace jetway::io {

namespace {

// Returns 0 or an errno. NFS gives an exclusive lock only to a descriptor that can write.
int try_exclusive_lock(int file) {
    if (::flock(file, LOCK_EX | LOCK_NB) == 0) {
        return 0;
    }
    if (errno != EBADF) {
        return errno;
    }
    const std::string same_file = "/proc/self/fd/" + std::to_string(file);
    const Descriptor writable(::open(same_file.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC));
    const bool is_locked = writable.get() >= 0 && ::dup3(writable.get(), file, O_CLOEXEC) >= 0 &&
                           ::flock(file, LOCK_EX | LOCK_NB) == 0;
    return is_locked ? 0 : errno;
}

bool means_no_locks(int error) {
    return error == ENOLCK || error == ENOSYS || error == EOPNOTSUPP || error == EINVAL ||
           error == EISDIR;
}

}  // namespace

base::Result<void> lock_open_file(int file, const std::string& path, base::Duration timeout) {
    constexpr base::Duration poll_interval = std::chrono::milliseconds(5);
    for (base::Duration waited{};; waited += poll_interval) {
        const int error = try_exclusive_lock(file);
        if (error == 0 || means_no_locks(error)) {
            break;
        }
        if (error != EWOULDBLOCK && error != EINTR) {
            return system_error(error, "can't lock " + path);
        }
        if (waited >= timeout) {
            return base::Error{
                "EBUSY", "another command is using " + path + ": try again when it has ended"};
        }
        std::this_thread::sleep_for(poll_interval);
    }
    struct stat locked {};
    struct stat named {};
    if (::fstat(file, &locked) != 0 || ::stat(path.c_str(), &named) != 0 ||
        locked.st_ino != named.st_ino) {
        return base::Error{"ENOENT", "another command has removed " + path + ": try again"};
    }
    return {};
}

base::Result<FileLock> lock_file(const std::string& path, base::Duration timeout) {
    const int file = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (file < 0) {
        return system_error(errno, "can't open " + path);
    }
    FileLock lock = std::make_unique<Descriptor>(file);
    if (const base::Result<void> locked = lock_open_file(file, path, timeout); !locked) {
        return locked.error();
    }
    return lock;
}

}  // namespace jetway::io
