#include "cli/map/output_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <vector>

#include "cli/map/disk.h"
#include "envelope/address.h"
#include "envelope/digest.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

namespace {

constexpr const char* stamp_attribute = "user.jetway.input";
constexpr const char* content_attribute = "user.jetway.content";
constexpr const char* service_attribute = "user.jetway.service";

base::Result<void> disk_result(int returned) {
    return returned >= 0 ? base::Result<void>() : last_disk_error();
}

std::string attribute_of(const std::string& path, const char* name) {
    std::array<char, 160> value{};
    return ::getxattr(path.c_str(), name, value.data(), value.size() - 1) > 0 ? value.data() : "";
}

// The inode, a blank, and a hash of the hashes of all blocks.
std::string content_of(int file) {
    const std::string inode = inode_of(file);
    base::Bytes hashes;
    base::Bytes block(std::size_t{256} << 10U);
    for (ssize_t size = 0, at = 0; (size = ::pread(file, block.data(), block.size(), at)) > 0;
         at += size) {
        base::append(hashes, envelope::sha256({block.data(), static_cast<std::size_t>(size)}));
    }
    return inode + " " + envelope::sha256_hex(hashes).substr(0, 32);
}

// A copy of the input has the same content, and the output then notes its inode.
bool has_other_content(const MapInput& input) {
    const std::string noted = attribute_of(input.output, content_attribute);
    const io::Descriptor file(::open(input.text.c_str(), O_RDONLY | O_CLOEXEC));
    if (noted.empty() || noted.starts_with(inode_of(file.get()) + " ")) {
        return false;
    }
    const std::string found = content_of(file.get());
    if (!noted.ends_with(found.substr(found.find(' ')))) {
        return true;
    }
    ::setxattr(input.output.c_str(), content_attribute, found.data(), found.size(), 0);
    return false;
}

}  // namespace

std::string inode_of(int file) {
    struct stat found {};
    ::fstat(file, &found);
    return std::to_string(found.st_ino) + "-" + std::to_string(found.st_ctim.tv_sec) + "-" +
           std::to_string(found.st_ctim.tv_nsec);
}

std::string stamp_of(const MapInput& input, const MapOptions& options, int opened) {
    struct stat found {};
    if (options.has_files() && ::stat(input.text.c_str(), &found) != 0 &&
        (opened < 0 || ::fstat(opened, &found) != 0)) {
        return {};
    }
    // The order counts only among the headers of one name.
    std::vector<std::string> sorted = options.headers;
    std::ranges::stable_sort(
        sorted, {}, [](const std::string& one) { return one.substr(0, one.find('=') + 1); });
    std::string headers;
    for (const std::string& header : sorted) {
        headers += header + '\0';
    }
    return std::to_string(found.st_size) + " " + std::to_string(found.st_mtim.tv_sec) + " " +
           std::to_string(found.st_mtim.tv_nsec) + " " +
           (headers.empty() ? "-" : envelope::sha256_hex(base::as_bytes(headers)).substr(0, 16));
}

bool has_stamp(const std::string& output) {
    return ::getxattr(output.c_str(), stamp_attribute, nullptr, 0) > 0;
}

bool is_outdated(const MapInput& input, const MapOptions& options) {
    if (const std::string stamp = attribute_of(input.output, stamp_attribute); !stamp.empty()) {
        const std::string maker = attribute_of(input.output, service_attribute);
        return stamp != stamp_of(input, options) ||
               (!maker.empty() && maker != envelope::split_address(options.service).service) ||
               (options.has_files() && has_other_content(input));
    }
    std::error_code ignored;
    return options.has_files() && std::filesystem::last_write_time(input.text, ignored) >=
                                      std::filesystem::last_write_time(input.output, ignored);
}

void OutputFile::set_stamp(int output) const {
    const std::string_view service = envelope::split_address(options_.service).service;
    ::fsetxattr(output, service_attribute, service.data(), service.size(), 0);
    if (::fsetxattr(output, stamp_attribute, options_.stamp.data(), options_.stamp.size(), 0) ==
            0 &&
        options_.input) {
        std::string content = content_of(options_.input->get());
        content = inode_of(options_.input->get()) == options_.input_inode ? content : "- changed";
        ::fsetxattr(output, content_attribute, content.data(), content.size(), 0);
    }
}

OutputFile::~OutputFile() {
    file_.reset();
    for (std::error_code ignored; const std::string& path : hidden_paths_) {
        std::filesystem::remove_all(path, ignored);
    }
}

const std::string& OutputFile::new_hidden_path() {
    const std::size_t number = std::hash<std::string>{}(path_) + hidden_paths_.size();
    hidden_paths_.push_back(io::folder_of(path_) + "/.jetway-" + std::to_string(::getpid()) + "-" +
                            std::to_string(number));
    std::error_code ignored;
    std::filesystem::remove_all(hidden_paths_.back(),
                                ignored);  // of a killed map with the same process id
    return hidden_paths_.back();
}

// The name repeats, so the next map on this host removes what an interrupted one has left there.
base::Result<std::string> OutputFile::make_hidden_folder() {
    const std::string owner =
        io::host_name() + "/" + std::filesystem::path(path_).filename().string();
    const std::string usual = io::folder_of(path_) + "/.jetway-" +
                              envelope::sha256_hex(base::as_bytes(owner)).substr(0, 16);
    // An empty one may be so new that it has no lock yet.
    if (std::error_code ignored; !std::filesystem::is_empty(usual, ignored)) {
        if (const base::Result<io::FileLock> unused = io::lock_file(usual, {})) {
            std::filesystem::remove_all(usual, ignored);
        }
    }
    if (::mkdir(usual.c_str(), 0777) == 0) {
        hidden_paths_.push_back(usual);
        base::Result<io::FileLock> lock = io::lock_file(usual, std::chrono::seconds(1));
        folder_lock_ = lock ? std::move(*lock) : nullptr;
    } else if (::mkdir(new_hidden_path().c_str(), 0777) != 0) {
        return last_disk_error();
    }
    return hidden_paths_.back();
}

base::Result<void> OutputFile::with_path(const base::Result<void>& result) const {
    return result ? result
                  : base::Error{result.error().code,
                                "can't write " + path_ + ": " + result.error().detail};
}

base::Result<void> OutputFile::write(base::ByteView bytes) {
    if (!file_) {
        const std::string folder = io::folder_of(path_);
        if (std::error_code failed; std::filesystem::create_directories(folder, failed), failed) {
            errno = failed.value();
            return with_path(last_disk_error());
        }
        file_.emplace(io::is_missing("/proc/self/fd")
                          ? -1
                          : ::open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0666));
        if (file_->get() < 0) {  // this file system has no files without a name
            file_.emplace(::open(new_hidden_path().c_str(),
                                 O_CREAT | O_TRUNC | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0666));
        }
    }
    return with_path(file_->get() < 0 ? last_disk_error() : write_whole(file_->get(), bytes));
}

base::Result<void> OutputFile::commit_file() {
    const int file = file_->get();
    set_stamp(file);
    const bool is_unnamed = hidden_paths_.empty();
    base::Result<void> done =
        sync_and_close(is_unnamed ? ::fcntl(file, F_DUPFD_CLOEXEC, 3) : file_->release());
    if (done && is_unnamed) {
        const std::string unnamed = "/proc/self/fd/" + std::to_string(file);
        const std::string& name = options_.replaces ? new_hidden_path() : path_;
        done = disk_result(
            ::linkat(AT_FDCWD, unnamed.c_str(), AT_FDCWD, name.c_str(), AT_SYMLINK_FOLLOW));
        if (std::error_code ignored; !options_.replaces) {  // another map may have been first
            return std::filesystem::is_regular_file(path_, ignored) ? base::Result<void>() : done;
        }
    }
    return done ? disk_result(::rename(hidden_paths_.back().c_str(), path_.c_str())) : done;
}

base::Result<void> OutputFile::commit_folder() {
    base::Result<void> done;
    if (!hidden_paths_.empty()) {
        done = sync_and_close(file_->release());
        done = done ? disk_result(
                          file_.emplace(::open(hidden_paths_.back().c_str(), O_RDONLY | O_CLOEXEC))
                              .get())
                    : done;
    }
    const base::Result<std::string> made = done ? make_hidden_folder() : done.error();
    if (!made) {
        return made.error();
    }
    const std::string& folder = *made;
    set_stamp(io::Descriptor(::open(folder.c_str(), O_RDONLY | O_CLOEXEC)).get());
    done = unpack_folder(file_->get(), folder);
    if (std::error_code ignored; done && std::filesystem::is_directory(path_, ignored) &&
                                 !std::filesystem::is_empty(path_, ignored)) {
        if (!options_.replaces || !has_stamp(path_)) {
            return done;  // another map has been first
        }
        done = disk_result(::rename(path_.c_str(), new_hidden_path().c_str()));
    }
    done = done ? disk_result(::rename(folder.c_str(), path_.c_str())) : done;
    if (done) {
        std::erase(hidden_paths_, folder);  // another map may take that name now
    }
    return done;
}

base::Result<void> OutputFile::commit() {
    const base::Result<void> done = options_.is_folder ? commit_folder() : commit_file();
    return done ? io::sync_folder(io::folder_of(path_)) : with_path(done);
}

}  // namespace jetway::cli
