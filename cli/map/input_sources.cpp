#include "cli/map/input_sources.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <fstream>
#include <iostream>

#include "cli/output.h"
#include "envelope/digest.h"

namespace jetway::cli {

namespace {

constexpr std::size_t map_line_bytes_max = std::size_t{1} << 20U;
constexpr std::string_view list_order_mark = "\xef\xbb\xbf";

std::optional<base::Error> refuse_utf16(std::string_view start) {
    if ((start.starts_with("\xff\xfe") || start.starts_with("\xfe\xff")) &&
        start.find('\0') != std::string_view::npos) {
        return base::Error{"usage",
                           "the list is UTF-16: convert it with `iconv -f UTF-16 -t UTF-8`"};
    }
    return std::nullopt;
}

MapInput unreadable_input(const std::filesystem::path& path, const std::error_code& why) {
    return {.text = path, .problem = base::Error{"unreadable", why.message()}};
}

}  // namespace

// --- Files

base::Result<std::string> InputFiles::read_list(const std::string& path) {
    constexpr std::size_t list_bytes_max = std::size_t{1} << 30U;
    std::ifstream file(path == "-" ? "" : path, std::ios::binary);
    std::istream& from = path == "-" ? std::cin : file;
    std::string text;
    for (std::array<char, 65'536> block{}; from && text.size() < list_bytes_max;) {
        from.read(block.data(), block.size());
        text.append(block.data(), static_cast<std::size_t>(from.gcount()));
    }
    if (!from.eof()) {
        return base::Error{"usage", "can't read " + path + ": " +
                                        (from ? "it has more than 1 GiB" : std::strerror(errno))};
    }
    if (std::optional<base::Error> why = refuse_utf16(text)) {
        return *why;
    }
    text.erase(0, text.starts_with(list_order_mark) ? list_order_mark.size() : 0);
    if (text.find('\0') == std::string::npos) {
        std::ranges::replace_if(
            text, [](char c) { return c == '\r' || c == '\n'; }, '\0');
    }
    return text + '\0';
}

MapInput InputFiles::input_of(const std::filesystem::path& file,
                              std::filesystem::path relative) const {
    if (!options_.suffix.empty()) {
        relative.replace_extension() += options_.suffix;
    }
    return {file, options_.out / relative};
}

std::optional<MapInput> InputFiles::enter(const std::filesystem::path& folder) {
    std::error_code failed;
    folders_.emplace_back(folder, failed);
    return failed ? std::optional(unreadable_input(folder, failed)) : std::nullopt;
}

std::optional<MapInput> InputFiles::next_of_folder() {
    namespace fs = std::filesystem;
    if (folders_.back() == fs::directory_iterator()) {
        folders_.pop_back();
        return std::nullopt;
    }
    const fs::directory_entry entry = *folders_.back();
    const fs::path& path = entry.path();
    std::error_code failed;
    if (folders_.back().increment(failed); failed) {
        folders_.pop_back();
        return unreadable_input(path.parent_path(), failed);
    }
    if (path.filename().string().starts_with('.')) {
        return std::nullopt;
    }
    if (entry.is_regular_file(failed)) {
        return input_of(path, path.lexically_relative(options_.paths[next_path_ - 1]));
    }
    if (fs::equivalent(path, options_.out, failed)) {
        return std::nullopt;
    }
    if (fs::is_directory(entry.symlink_status(failed)) || failed) {
        return enter(path);
    }
    irregular_ = path;
    return std::nullopt;
}

// A path that would lead out of `--out` keeps only its last part.
std::optional<MapInput> InputFiles::next_listed() {
    const std::filesystem::path path = listed_.substr(0, listed_.find('\0'));
    listed_.remove_prefix(path.native().size() + 1);
    if (path.empty()) {
        return std::nullopt;
    }
    std::error_code failed;
    if (std::filesystem::is_regular_file(path, failed)) {
        const std::filesystem::path normal = path.lexically_normal();
        return input_of(path,
                        normal.is_absolute() || *normal.begin() == ".." ? path.filename() : normal);
    }
    if (failed) {
        return unreadable_input(path, failed);
    }
    irregular_ = path;
    return std::nullopt;
}

std::optional<MapInput> InputFiles::next() {
    std::optional<MapInput> one;
    while (!one) {
        if (!folders_.empty()) {
            one = next_of_folder();
        } else if (std::error_code ignored; next_path_ < options_.paths.size()) {
            const std::filesystem::path path = options_.paths[next_path_++];
            one = std::filesystem::is_regular_file(path, ignored) ? input_of(path, path.filename())
                                                                  : enter(path);
        } else if (!listed_.empty()) {
            one = next_listed();
        } else {
            break;
        }
    }
    return one;
}

// --- Lines

InputLines::InputLines(const MapOptions& options) : options_(options) {
    std::array<char, 65'536> block{};
    off_t at = ::lseek(STDIN_FILENO, 0, SEEK_CUR);
    std::error_code ignored;
    is_counted_ = at >= 0 && std::filesystem::is_regular_file("/dev/stdin", ignored);
    for (ssize_t count = 1; is_counted_ && count > 0; at += count) {
        count = std::max<ssize_t>(0, ::pread(STDIN_FILENO, block.data(), block.size(), at));
        known_ +=
            static_cast<std::uint64_t>(std::count(block.begin(), block.begin() + count, '\n'));
    }
}

void InputLines::read_more() {
    pollfd input{STDIN_FILENO, POLLIN, 0};
    while (!has_read_all_ && (unread_.size() - unread_at_ < map_line_bytes_max) &&
           ::poll(&input, 1, 0) == 1) {
        std::array<char, 65'536> block{};
        const ssize_t count = ::read(STDIN_FILENO, block.data(), block.size());
        if (count < 0) {
            failure_ = {"usage", std::string("can't read standard input: ") + std::strerror(errno)};
            return;
        }
        has_read_all_ = count == 0;
        unread_.erase(0, std::exchange(unread_at_, 0))
            .append(block.data(), static_cast<std::size_t>(count));
        known_ += is_counted_ ? 0
                              : static_cast<std::uint64_t>(
                                    std::count(block.begin(), block.begin() + count, '\n'));
        if (has_read_all_ && (unread_.empty() ? is_too_long_ : !unread_.ends_with('\n'))) {
            unread_ += '\n';
            ++known_;
        }
    }
    if (line_number_ == 0 && !failure_ && options_.is_strict) {
        failure_ = refuse_utf16(unread_);
    }
}

std::optional<MapInput> InputLines::next() {
    read_more();
    const std::size_t end = unread_.find('\n', unread_at_);
    if (end == std::string::npos && unread_.size() - unread_at_ >= map_line_bytes_max) {
        is_too_long_ = true;
        unread_at_ = unread_.size();
    }
    if (end == std::string::npos || failure_) {
        return std::nullopt;
    }
    MapInput line{unread_.substr(unread_at_, end - unread_at_)};
    unread_at_ = end + 1;
    const std::string number = std::to_string(++line_number_);
    if (std::exchange(is_too_long_, false)) {
        return MapInput{
            .text = "line " + number,
            .problem = base::Error{"usage", "a line has more than 1 MiB: give such data as files"}};
    }
    if (line.text.ends_with('\r')) {
        line.text.pop_back();
    }
    if (!options_.out.empty()) {  // with the hash, a changed line is not taken for done
        line.output = options_.out + "/" + number + "-" +
                      envelope::sha256_hex(base::as_bytes(line.text)).substr(0, 8) +
                      options_.suffix;
    }
    if (std::error_code ignored; line_number_ == 1) {
        if (const std::optional<base::Error> why = refuse_utf16(line.text)) {
            complain("warning: " + why->detail);
        } else if (line.text.starts_with(list_order_mark) && options_.strips_order_mark) {
            line.text.erase(0, list_order_mark.size());
        } else if (line.text.starts_with(list_order_mark)) {
            complain("warning: the first line has a byte order mark, which --strip-bom removes");
        }
        if (std::filesystem::is_regular_file(line.text, ignored)) {
            complain(
                "each line is sent as text: to send the files that the lines name, use "
                "--files-from -");
        }
    }
    return line;
}

}  // namespace jetway::cli
