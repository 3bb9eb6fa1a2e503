#include "runtime/daemon/stored_file.h"

#include <filesystem>

namespace jetway::daemon {

bool StoredFile::set_path(const std::string& path) {
    if (path == path_) {
        return false;
    }
    static_cast<void>(flush());  // somebody may wait for the former file
    writer_ = nullptr;
    path_ = path;
    text_.reset();
    has_copy_ = false;
    if (!path.empty() && !io::is_missing(io::folder_of(path))) {
        make_writer();  // it looks at the folder, which save() must not wait for
    }
    return true;
}

bool StoredFile::is_own(const std::string& path) const {
    std::error_code ignored;
    return path == path_ || std::filesystem::equivalent(path, path_, ignored);
}

std::optional<std::string> StoredFile::load(const std::string& from) {
    constexpr std::size_t bytes_max = std::size_t{256} << 20U;
    if (io::is_missing(from)) {
        return std::nullopt;
    }
    base::Result<std::string> text = io::read_regular_file(from, bytes_max);
    if (!text) {
        set_aside(from, text.error());
        return std::nullopt;
    }
    if (is_own(from)) {
        text_ = *text;
    } else {
        has_copy_ = true;
    }
    return std::move(*text);
}

std::string StoredFile::damaged_path(const std::string& path) {
    return path + ".damaged-" + std::to_string(io::wall_clock_ms());
}

void StoredFile::set_aside(const std::string& path, const base::Error& why) {
    const bool was_own = is_own(path);
    const std::string aside = damaged_path(path);
    const base::Result<void> moved = io::rename_file(path, aside);
    const std::string nowhere = was_own ? "nowhere, so nothing is saved: " : "nowhere: ";
    carriers_.report({base::Report::Level::error,
                      "state file damaged",
                      {{"file", path},
                       {"why", why.detail},
                       {"moved_to", moved ? aside : nowhere + moved.error().detail}}});
    if (was_own) {
        text_.reset();
        path_ = moved ? path_ : "";
    }
}

void StoredFile::make_writer() {
    writer_ = std::make_unique<io::StateFile>(
        carriers_.loop(),
        io::StateFile::Options{.path = path_,
                               .mode = options_.mode,
                               .durable = options_.durable,
                               .uses_thread = options_.uses_thread},
        [this](const base::Error& why) {
            carriers_.report(
                {base::Report::Level::warning, options_.failure_event, {{"why", why.detail}}});
        });
}

void StoredFile::save(std::string text, bool is_empty) {
    if (path_.empty() || (is_empty && !text_ && !has_copy_) || text == text_) {
        return;
    }
    if (!writer_) {
        static_cast<void>(io::make_folders(io::folder_of(path_)));  // the writer will report it
        make_writer();
    }
    text_ = text;
    writer_->save(std::move(text));
}

void StoredFile::when_written(io::StateFile::OnWritten then) {
    if (writer_) {
        writer_->when_written(std::move(then));
    } else {
        then({});
    }
}

base::Result<void> StoredFile::flush() {
    constexpr base::Duration write_timeout = std::chrono::seconds(2);
    return writer_ ? writer_->flush(write_timeout) : base::Result<void>();
}

}  // namespace jetway::daemon
