#include "cli/map/map_inputs.h"

#include <fcntl.h>
#include <poll.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "cli/map/map_channel.h"
#include "cli/output.h"
#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

constexpr std::size_t map_line_bytes_max = std::size_t{1} << 20U;

std::uint64_t place_of(const std::string& path) {
    std::error_code ignored;
    return std::hash<std::string>{}(
        std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored));
}

}  // namespace

MapInput MapInputs::input_of(const std::filesystem::path& file,
                             std::filesystem::path relative) const {
    if (!options_.suffix.empty()) {
        relative.replace_extension() += options_.suffix;
    }
    return {file, options_.out / relative};
}

std::optional<MapInput> MapInputs::next_file() {
    namespace fs = std::filesystem;
    std::error_code failed;
    std::error_code ignored;
    fs::path path;
    while (!failed && (walk_ != fs::end(walk_) || next_path_ < options_.paths.size())) {
        if (walk_ == fs::end(walk_)) {
            path = options_.paths[next_path_++];
            if (fs::is_regular_file(path, failed)) {
                return input_of(path, path.filename());
            }
            if (fs::equivalent(path, options_.out, ignored)) {
                failure_ = {"usage", "--out is the folder of the inputs: choose another"};
                return std::nullopt;
            }
            walk_ = fs::recursive_directory_iterator(path, failed);
            continue;
        }
        path = walk_->path();
        const bool is_file = walk_->is_regular_file(ignored);
        const bool is_left_out = path.filename().string().starts_with('.') ||
                                 (!is_file && fs::equivalent(path, options_.out, ignored));
        if (is_left_out) {
            walk_.disable_recursion_pending();
        }
        if (!is_file && !is_left_out && !fs::is_directory(walk_->symlink_status(ignored))) {
            irregular_ = path;
        }
        walk_.increment(failed);
        if (is_file && !is_left_out && !failed) {
            return input_of(path, path.lexically_relative(options_.paths[next_path_ - 1]));
        }
    }
    if (failed) {
        failure_ = {"usage", "can't read " + path.string() + ": " + failed.message()};
    }
    has_ended_ = true;
    return std::nullopt;
}

void MapInputs::count_lines() {
    std::array<char, 65'536> block{};
    off_t at = ::lseek(STDIN_FILENO, 0, SEEK_CUR);
    std::error_code ignored;
    is_counted_ = at >= 0 && std::filesystem::is_regular_file("/dev/stdin", ignored);
    for (ssize_t count = 1; is_counted_ && count > 0; at += count) {
        count = std::max<ssize_t>(0, ::pread(STDIN_FILENO, block.data(), block.size(), at));
        known_left_ +=
            static_cast<std::uint64_t>(std::count(block.begin(), block.begin() + count, '\n'));
    }
}

base::Result<void> MapInputs::survey() {
    if (!has_files()) {
        count_lines();
        return {};
    }
    std::vector<std::uint64_t> inputs;
    std::vector<std::uint64_t> outputs;
    MapInputs all(options_);
    while (const std::optional<MapInput> one = all.next_file()) {
        inputs.push_back(place_of(one->text));
        outputs.push_back(place_of(one->output));
        const bool is_new = io::is_missing(one->output);
        if (std::error_code failed;
            !is_new && !std::filesystem::is_regular_file(one->output, failed)) {
            return base::Error{"usage", "can't write " + one->output + ": " +
                                            (failed ? failed.message() : "it is no file")};
        }
        ++(is_new ? known_left_ : skipped_);
    }
    if (!all.irregular_.empty()) {
        complain("links to folders and special files are left out, such as " + all.irregular_);
    }
    if (all.failure_) {
        return *all.failure_;
    }
    std::ranges::sort(inputs);
    std::ranges::sort(outputs);
    const auto twice = std::ranges::adjacent_find(outputs);
    const auto clash = twice != outputs.end()
                           ? twice
                           : std::ranges::find_if(outputs, [&inputs](std::uint64_t one) {
                                 return std::ranges::binary_search(inputs, one);
                             });
    std::string first;
    for (all = MapInputs(options_); clash != outputs.end();) {
        const std::optional<MapInput> one = all.next_file();
        if (!one) {
            break;
        }
        if (place_of(one->output) != *clash) {
            continue;
        }
        if (clash != twice) {
            return base::Error{"usage",
                               "the output of " + one->text + " would be " + one->output +
                                   ", which is an input: choose another --out or --suffix"};
        }
        if (!first.empty()) {
            return base::Error{"usage", first + " and " + one->text +
                                            " would have the same output " + one->output};
        }
        first = one->text;
    }
    return {};
}

std::optional<MapInput> MapInputs::next_line() {
    pollfd input{STDIN_FILENO, POLLIN, 0};
    while (!has_read_all_ &&
           unread_.size() - unread_at_<map_line_bytes_max&& ::poll(&input, 1, 0)> 0) {
        std::array<char, 65'536> block{};
        const ssize_t count = ::read(STDIN_FILENO, block.data(), block.size());
        if (count < 0) {
            failure_ = {"usage", std::string("can't read standard input: ") + std::strerror(errno)};
            return std::nullopt;
        }
        has_read_all_ = count == 0;
        unread_.erase(0, std::exchange(unread_at_, 0))
            .append(block.data(), static_cast<std::size_t>(count));
        known_left_ += is_counted_ ? 0
                                   : static_cast<std::uint64_t>(
                                         std::count(block.begin(), block.begin() + count, '\n'));
        if (has_read_all_ && !unread_.empty() && !unread_.ends_with('\n')) {
            unread_ += '\n';
            ++known_left_;
        }
    }
    const std::size_t end = unread_.find('\n', unread_at_);
    if (end == std::string::npos) {
        has_ended_ = has_read_all_;
        if (unread_.size() - unread_at_ >= map_line_bytes_max) {
            failure_ = {"usage", "a line has more than 1 MiB: give such data as files"};
        }
        return std::nullopt;
    }
    MapInput line{unread_.substr(unread_at_, end - unread_at_)};
    unread_at_ = end + 1;
    if (line.text.ends_with('\r')) {
        line.text.pop_back();
    }
    if (++line_number_;
        !options_.out.empty()) {  // with the hash, a changed line is not taken for done
        line.output = options_.out + "/" + std::to_string(line_number_) + "-" +
                      envelope::sha256_hex(base::as_bytes(line.text)).substr(0, 8) +
                      options_.suffix;
    }
    return line;
}

std::optional<MapInput> MapInputs::next() {
    while (std::optional<MapInput> one = has_files() ? next_file() : next_line()) {
        std::error_code ignored;
        const bool is_done = std::filesystem::is_regular_file(one->output, ignored);
        if (!is_done || !has_files()) {
            known_left_ -= std::min<std::uint64_t>(known_left_, 1);
            skipped_ += is_done ? 1 : 0;
        }
        if (!is_done) {
            return one;
        }
    }
    return std::nullopt;
}

OutputFile::~OutputFile() {
    if (!hidden_path_.empty()) {
        ::unlink(hidden_path_.c_str());
    }
}

base::Result<void> OutputFile::write(base::ByteView bytes) {
    if (!file_) {
        const std::string folder = io::folder_of(path_);
        std::error_code ignored;
        std::filesystem::create_directories(folder, ignored);
        if (file_
                .emplace(io::is_missing("/proc/self/fd")
                             ? -1
                             : ::open(folder.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0666))
                .get() < 0) {
            hidden_path_ = folder + "/.jetway-" + std::to_string(::getpid()) + "-" +
                           std::to_string(place_of(path_));
            file_.emplace(::open(hidden_path_.c_str(),
                                 O_CREAT | O_TRUNC | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0666));
        }
    }
    const base::Result<void> written = file_->get() < 0
                                           ? base::Error{"failed", std::strerror(errno)}
                                           : write_whole(file_->get(), bytes);
    return written ? written
                   : base::Error{"failed", "can't write " + path_ + ": " + written.error().detail};
}

base::Result<void> OutputFile::commit() {
    const int file = file_ ? file_->get() : -1;
    const std::string unnamed = "/proc/self/fd/" + std::to_string(file);
    std::error_code ignored;
    const bool is_stored =
        ::fsync(file) == 0 &&
        (hidden_path_.empty()
             ? ::linkat(AT_FDCWD, unnamed.c_str(), AT_FDCWD, path_.c_str(), AT_SYMLINK_FOLLOW) ==
                       0 ||
                   (errno == EEXIST && std::filesystem::is_regular_file(path_, ignored))
             : ::rename(hidden_path_.c_str(), path_.c_str()) == 0);
    if (!is_stored) {
        return base::Error{"failed", "can't write " + path_ + ": " + std::strerror(errno)};
    }
    return io::sync_folder(io::folder_of(path_));
}

}  // namespace jetway::cli
