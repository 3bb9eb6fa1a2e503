#include "cli/map/disk.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <filesystem>

#include "runtime/io/files/file.h"
#include "runtime/io/files/plain_calls.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::cli {

namespace {

enum class PackedKind : std::uint8_t { folder = 0, file = 1, program = 2 };
constexpr std::size_t packed_head_bytes = 11;
constexpr std::size_t packed_entries_max = 1'000'000;

base::Result<void> copy_exactly(int from, int to, std::uint64_t size) {
    base::Bytes piece(std::min<std::uint64_t>(size, 256U << 10U));
    while (size > 0) {
        const ssize_t count =
            ::read(from, piece.data(), std::min<std::uint64_t>(size, piece.size()));
        if (count <= 0) {
            return count < 0 ? last_disk_error() : base::Error{"bad-data", "a file is incomplete"};
        }
        const base::ByteView bytes = base::ByteView(piece).first(static_cast<std::size_t>(count));
        if (base::Result<void> written = write_whole(to, bytes); !written) {
            return written;
        }
        size -= bytes.size();
    }
    return {};
}

bool stays_inside_folder(const std::string& name) {
    const std::string path = "/" + name + "/";
    return name.find('\0') == std::string::npos &&
           std::ranges::none_of(std::array{"//", "/./", "/../"}, [&path](const char* part) {
               return path.find(part) != std::string::npos;
           });
}

base::Result<void> pack_folder_entry(const std::string& path, const std::string& name,
                                     int archive) {
    const io::Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    struct stat found {};
    if (file.get() < 0 || ::fstat(file.get(), &found) != 0 ||
        !(S_ISDIR(found.st_mode) || S_ISREG(found.st_mode))) {
        return base::Error{"bad-data", name + " is a link, a special file, or unreadable"};
    }
    const PackedKind kind = S_ISDIR(found.st_mode)           ? PackedKind::folder
                            : (found.st_mode & S_IXUSR) != 0 ? PackedKind::program
                                                             : PackedKind::file;
    const std::uint64_t size =
        kind == PackedKind::folder ? 0 : static_cast<std::uint64_t>(found.st_size);
    base::Bytes head(packed_head_bytes);
    head[0] = static_cast<std::uint8_t>(kind);
    base::write_be(&head[1], static_cast<std::uint16_t>(name.size()));
    base::write_be(&head[3], size);
    base::append(head, base::as_bytes(name));
    const base::Result<void> written = write_whole(archive, head);
    return written ? copy_exactly(file.get(), archive, size) : written;
}

// No entry is a link, and none is made twice, so a valid name can't lead out of the folder.
base::Result<void> unpack_folder_entry(int archive, const std::string& path, PackedKind kind,
                                       std::uint64_t size) {
    if (kind == PackedKind::folder) {
        return ::mkdir(path.c_str(), 0777) == 0 ? base::Result<void>() : last_disk_error();
    }
    io::Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                               kind == PackedKind::program ? 0777 : 0666));
    const base::Result<void> copied =
        file.get() < 0 ? last_disk_error() : copy_exactly(archive, file.get(), size);
    return copied ? sync_and_close(file.release()) : copied;
}

}  // namespace

base::Error last_disk_error() {
    const int number = errno;
    constexpr std::array of_one_file{ENAMETOOLONG, EINVAL, EILSEQ, ENOTDIR, EISDIR,
                                     ENOENT,       EEXIST, EACCES, EFBIG};
    return {number == ENOSPC || number == EDQUOT          ? "no-space"
            : std::ranges::count(of_one_file, number) > 0 ? "bad-name"
                                                          : "failed",
            std::strerror(number)};
}

base::Result<void> write_whole(int file, base::ByteView bytes) {
    return io::write_all(file, base::as_text(bytes)) ? base::Result<void>() : last_disk_error();
}

base::Result<void> sync_and_close(int file) {
    io::Descriptor owned(file);
    return ::fsync(file) == 0 && ::close(owned.release()) == 0 ? base::Result<void>()
                                                               : last_disk_error();
}

std::uint64_t free_bytes_in(const std::string& folder) {
    struct statvfs disk {};
    if (::statvfs(folder.c_str(), &disk) != 0 || disk.f_blocks == 0) {
        return UINT64_MAX;
    }
    return (::geteuid() == 0 ? disk.f_bfree : disk.f_bavail) * disk.f_frsize;
}

base::Result<void> pack_folder(const std::string& folder, int archive) {
    std::error_code failed;
    for (std::filesystem::recursive_directory_iterator entry(folder, failed), end;
         !failed && entry != end; entry.increment(failed)) {
        if (base::Result<void> packed =
                pack_folder_entry(entry->path(), entry->path().lexically_relative(folder), archive);
            !packed) {
            return packed;
        }
    }
    return failed ? base::Error{"bad-data", failed.message()} : base::Result<void>();
}

base::Result<void> unpack_folder(int archive, const std::string& folder) {
    std::array<std::uint8_t, packed_head_bytes> head{};
    ::lseek(archive, 0, SEEK_SET);
    for (std::size_t entries = 0; const ssize_t count = ::read(archive, head.data(), head.size());
         ++entries) {
        const auto kind = static_cast<PackedKind>(head[0]);
        std::string name(base::read_be<std::uint16_t>(&head[1]), '\0');
        if (count != std::ssize(head) || kind > PackedKind::program ||
            ::read(archive, name.data(), name.size()) != std::ssize(name) ||
            !stays_inside_folder(name)) {
            return base::Error{"bad-data", "the worker has sent a malformed folder"};
        }
        if (entries == packed_entries_max) {
            return base::Error{"bad-data", "the folder has more than a million entries"};
        }
        if (const base::Result<void> made =
                unpack_folder_entry(archive, std::filesystem::path(folder) / name, kind,
                                    base::read_be<std::uint64_t>(&head[3]));
            !made) {
            return base::Error{made.error().code, name + ": " + made.error().detail};
        }
    }
    base::Result<void> synced = io::sync_folder(folder);
    std::error_code failed;
    for (std::filesystem::recursive_directory_iterator entry(folder, failed), end;
         synced && !failed && entry != end; entry.increment(failed)) {
        synced = entry->is_directory(failed) ? io::sync_folder(entry->path()) : synced;
    }
    return synced;
}

}  // namespace jetway::cli
