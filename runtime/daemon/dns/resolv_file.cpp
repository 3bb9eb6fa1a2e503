#include "runtime/daemon/dns/resolv_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "base/written_by.h"
#include "runtime/daemon/dns/resolved_upstream.h"
#include "runtime/io/files/file.h"
#include "runtime/io/lookup/lookup.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/processes/process.h"

namespace jetway::daemon {

namespace {

constexpr const char* staging_suffix = ".jetway-new";

// Empty if it is no symbolic link.
std::filesystem::path link_target(const std::string& path) {
    std::error_code no_link;
    return std::filesystem::read_symlink(path, no_link);
}

// A missing file counts as empty, as it does for the C library.
base::Result<std::string> read_resolver_file(const std::string& root, const std::string& path) {
    constexpr std::size_t file_bytes_max = std::size_t{1} << 20U;
    const std::filesystem::path target = link_target(path);
    base::Result<std::string> text =
        io::read_regular_file(target.is_absolute() ? root + target.string() : path, file_bytes_max);
    if (!text && (text.error().code == "ENOENT" || target == "/dev/null")) {
        return std::string();
    }
    return text;
}

// Unlike the time of the last write, this also advances when a file is moved into place.
std::pair<std::int64_t, std::int64_t> changed_at(const std::string& path) {
    struct stat found {};
    static_cast<void>(::stat(path.c_str(), &found));
    return {found.st_ctim.tv_sec, found.st_ctim.tv_nsec};
}

bool is_mount_point(const std::string& path) {
    struct statx found {};
    return ::statx(AT_FDCWD, path.c_str(), 0, 0, &found) == 0 &&
           (found.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

// Takes the status of a system call that has changed the folder's entry, and makes that durable.
base::Result<void> commit_entry(int status, const std::string& path) {
    if (status != 0) {
        const int error_number = errno;
        return io::system_error(error_number, "can't change " + path);
    }
    return io::sync_folder(io::folder_of(path));
}

// For a mount point, which can't be replaced. One write covers all of the old text, so that the
// file is valid before it is truncated, too.
base::Result<void> overwrite_in_place(const std::string& path, std::size_t old_size,
                                      const std::string& text) {
    std::string padded = text;
    padded.resize(std::max(text.size(), old_size), '\n');
    errno = ENOSPC;  // for a short write
    const io::Descriptor file(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
    if (file.get() < 0 || ::write(file.get(), padded.data(), padded.size()) != std::ssize(padded) ||
        ::ftruncate(file.get(), std::ssize(text)) != 0 || ::fsync(file.get()) != 0) {
        const int error_number = errno;
        return io::system_error(error_number, "can't write " + path);
    }
    return {};
}

}  // namespace

SetupLock::SetupLock()
    : file_(::open("/run/jetway-names.lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)) {}

// A user who can't open the file goes on, and gets the error of the first write.
bool SetupLock::try_lock() const {
    return file_.get() < 0 || ::flock(file_.get(), LOCK_EX | LOCK_NB) == 0;
}

base::Result<ResolvFile> ResolvFile::read(const std::string& root) {
    ResolvFile file;
    file.root_ = root;
    const auto current = read_resolver_file(root, file.path());
    const auto backup = read_resolver_file(root, file.backup_path());
    const auto record = read_resolver_file(root, file.record_path());
    if (!current || !backup || !record) {
        return (!current ? current : !backup ? backup : record).error();
    }
    file.current_ = *current;
    file.record_ = names::Takeover::parse(*record);
    // Under `ip netns exec`, a namespace shares /etc with the host, but mounts its own resolv.conf.
    if (file.record_ && file.record_->is_mounted != is_mount_point(file.path()) &&
        !names::has_setup_mark(*current)) {
        file.record_.reset();
    } else if (!io::is_missing(file.backup_path())) {
        file.backup_ = *backup;
        file.is_backup_newer_ = changed_at(file.backup_path()) >= changed_at(file.path());
    }
    return file;
}

bool ResolvFile::is_ours() const {
    if (!record_) {
        return names::has_setup_mark(current_);
    }
    // A link goes on showing the machine's own servers, so only a copy can be out of date.
    const bool is_backup_stale = backup_ && !is_backup_newer_ &&
                                 link_target(backup_path()).empty() &&
                                 record_->has_other_server(names::name_servers(current_), *backup_);
    return record_->is_in_effect(current_) && !is_backup_stale;
}

std::string ResolvFile::original() const {
    if (is_ours() && backup_) {
        return *backup_;
    }
    return record_ ? record_->without_router(current_) : current_;
}

// A file that is being rewritten, or a link whose target isn't there yet, is empty for a while.
std::string ResolvFile::upstream_source() const {
    if (current_.empty() || (!is_ours() && names::has_stacking_resolver(current_))) {
        return backup_.value_or("");
    }
    return original();
}

names::Takeover ResolvFile::plan(const config::NamesConfig& config) const {
    names::Takeover takeover{.router = local_dns_address(config).host,
                             .domain = config.domain,
                             .upstream = config.upstream,
                             .initial_servers = names::name_servers(original()),
                             .is_mounted = is_mount_point(path()),
                             .has_fallback = !record_ || record_->has_fallback};
    if (record_ && record_->upstream == config.upstream) {
        takeover.initial_servers = record_->initial_servers;
    } else if (!record_ && backup_ && takeover.router == names::generated_host) {
        takeover.initial_servers = names::name_servers(*backup_);
        if (!takeover.follows_machine()) {  // 0.2.0 may have copied an even earlier file
            takeover.initial_servers.clear();
        }
    }
    return takeover;
}

bool ResolvFile::is_taken_over_for(const config::NamesConfig& config) const {
    if (config.listen.empty() || config.listen.front().port != 53) {
        return false;
    }
    const names::Takeover takeover{.router = local_dns_address(config).host};
    if (record_) {
        return record_->router == takeover.router;
    }
    return is_ours() ? takeover.is_in_effect(current_)
                     : backup_ && takeover.router == names::generated_host;
}

std::string ResolvFile::text_for(const names::Takeover& takeover) const {
    const std::string before = original();
    const std::string host_name = root_.empty() ? io::host_name() : "";
    return takeover.resolv_conf({.resolv_conf = before, .host_name = host_name});
}

// Edits to our file stay until the machine's own settings change.
bool ResolvFile::is_outdated() const {
    if (!record_ || current_.empty()) {
        return false;
    }
    if (!is_ours()) {
        return !names::has_stacking_resolver(current_);
    }
    return is_backup_newer_ && record_->with_fallback(current_, false) !=
                                   std::string(names::setup_mark) + text_for(*record_);
}

bool ResolvFile::needs_fallback_change(bool is_router_up) const {
    return record_ && is_ours() && record_->with_fallback(current_, is_router_up) != current_ &&
           !is_outdated();
}

base::Result<void> ResolvFile::set_fallback(bool is_router_up) const {
    return record_ ? replace(record_->with_fallback(current_, is_router_up)) : base::Result<void>();
}

bool ResolvFile::needs_domain(const std::string& domain) const {
    return record_ && record_->domain != domain && is_ours();
}

// A symbolic link is normally replaced, and its target goes on showing the machine's own servers.
// But NetworkManager starts to overwrite a regular file. And systemd-resolved reads servers from
// one, and would list them in the target for ever. That is needed only if programs ask it by NSS.
std::string ResolvFile::file_to_write() const {
    std::error_code failed;
    const std::string target = std::filesystem::canonical(path(), failed);
    if (!root_.empty() || !std::filesystem::is_regular_file(target, failed) ||
        ::access(target.c_str(), W_OK) != 0) {
        return path();
    }
    const bool keeps_link = target.starts_with("/run/systemd/resolve/")
                                ? std::ranges::count(io::host_sources(), "resolve") == 0
                                : !io::is_missing("/run/NetworkManager");
    return keeps_link || names::has_setup_mark(current_) || is_mount_point(target) ? target
                                                                                   : path();
}

base::Result<void> ResolvFile::back_up() const {
    if (base::Result<void> removed = io::remove_file(backup_path());
        !removed || io::is_missing(path())) {
        return removed;
    }
    const std::filesystem::path target = link_target(file_to_write());
    return target.empty()
               ? io::write_file(backup_path(), original(), 0644)
               : commit_entry(::symlink(target.c_str(), backup_path().c_str()), backup_path());
}

// Other programs don't take our lock. So the last look at the file comes after the slow steps.
base::Result<void> ResolvFile::replace(const std::string& text) const {
    const std::string file = file_to_write();
    const std::string staged = file + staging_suffix;
    base::Result<void> done = io::write_file(staged, text, 0644);
    if (!done) {
        return done;
    }
    if (const auto latest = read_resolver_file(root_, path()); !latest || *latest != current_) {
        done = base::Error{"EAGAIN", "another program has just changed " + path() + ": try again"};
    } else if (const int status = ::rename(staged.c_str(), file.c_str());
               status != 0 && errno == EBUSY) {
        done = overwrite_in_place(file, current_.size(), text);
    } else {
        done = commit_entry(status, file);
    }
    static_cast<void>(::unlink(staged.c_str()));
    return done;
}

base::Result<void> ResolvFile::write_record(const names::Takeover& takeover) const {
    return record_ == takeover
               ? base::Result<void>()
               : io::write_file(record_path(), takeover.text() + base::written_by_line, 0644);
}

base::Result<void> ResolvFile::take_over(const names::Takeover& takeover) const {
    base::Result<void> done = io::make_folders(io::folder_of(path()));
    if (done && record_ && record_->router != takeover.router && is_ours()) {
        // Beside the new record, the old file would look like that of another program.
        const base::Result<bool> ended = give_back();
        const base::Result<ResolvFile> fresh = ended ? read(root_) : ended.error();
        return fresh ? fresh->take_over(takeover) : fresh.error();
    }
    done = done ? write_record(takeover) : done;
    done = done && !is_ours() ? back_up() : done;
    return done ? replace(std::string(names::setup_mark) + text_for(takeover)) : done;
}

// The record comes last, so that a change that was cut off is still due.
base::Result<void> ResolvFile::set_domain(const std::string& domain) const {
    if (!record_) {
        return {};
    }
    names::Takeover takeover = *record_;
    takeover.domain = domain;
    const base::Result<void> done = replace(std::string(names::setup_mark) + text_for(takeover));
    return done ? write_record(takeover) : done;
}

base::Result<bool> ResolvFile::give_back() const {
    if (!record_ && !backup_ && !is_ours()) {
        return false;
    }
    base::Result<void> done;
    if (is_ours() && !backup_) {
        done = io::remove_file(path());
    } else if (is_ours() && !link_target(backup_path()).empty()) {
        done = io::rename_file(backup_path(), path());
    } else if (is_ours() || original().size() < current_.size()) {
        done = replace(original());
    }
    for (const std::string& file : {path() + staging_suffix, backup_path(), record_path()}) {
        done = done ? io::remove_file(file) : done;
    }
    return done ? base::Result<bool>(true) : done.error();
}

}  // namespace jetway::daemon
