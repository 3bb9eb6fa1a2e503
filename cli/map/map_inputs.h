// MapInputs: the files or lines of `jetway map`, one at a time, each with the path of its output.
// OutputFile: an output, which gets its name only when it is whole and on disk.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::cli {

struct MapInput {
    std::string text{};    // a path, or a line
    std::string output{};  // empty for standard output
};

class MapInputs {
public:
    struct Options {
        std::vector<std::string> paths;  // none: the lines of standard input
        std::string out;
        std::string suffix;
    };

    explicit MapInputs(Options options) : options_(std::move(options)) {}

    // Counts the files, and refuses outputs that clash. It keeps 16 bytes for each file meanwhile.
    base::Result<void> survey();
    // The next input without an output. Returns nothing at the end, or while no line has come.
    std::optional<MapInput> next();

    bool has_files() const { return !options_.paths.empty(); }
    bool has_ended() const { return has_ended_; }
    std::uint64_t known_left() const { return known_left_; }
    bool knows_total() const { return has_files() || is_counted_ || has_read_all_; }
    std::uint64_t skipped() const { return skipped_; }
    const std::optional<base::Error>& failure() const { return failure_; }

private:
    std::optional<MapInput> next_file();
    std::optional<MapInput> next_line();
    MapInput input_of(const std::filesystem::path& file, std::filesystem::path relative) const;
    void count_lines();

    Options options_;
    std::size_t next_path_ = 0;
    std::filesystem::recursive_directory_iterator walk_;
    std::string unread_;
    std::size_t unread_at_ = 0;
    std::uint64_t line_number_ = 0;
    std::uint64_t known_left_ = 0;
    std::uint64_t skipped_ = 0;
    std::string irregular_;  // the last entry of a folder that is no file
    bool is_counted_ = false;
    bool has_read_all_ = false;
    bool has_ended_ = false;
    std::optional<base::Error> failure_;
};

class OutputFile {
public:
    explicit OutputFile(std::string path) : path_(std::move(path)) {}
    ~OutputFile();
    OutputFile(const OutputFile&) = delete;
    OutputFile& operator=(const OutputFile&) = delete;

    base::Result<void> write(base::ByteView bytes);
    // It waits for the disk. Any thread may call it.
    base::Result<void> commit();

private:
    std::string path_;
    std::string hidden_path_;  // if the file system has no files without a name
    std::optional<io::Descriptor> file_;
};

}  // namespace jetway::cli
