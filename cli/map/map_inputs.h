// MapInputs: those files or lines of `jetway map` that need a run, one at a time.
#pragma once

#include <algorithm>

#include "cli/map/input_sources.h"

namespace jetway::cli {

class MapInputs {
public:
    explicit MapInputs(const MapOptions& options) : options_(options) {}

    // Call it first. It counts the files, and refuses outputs that clash. It keeps 16 bytes for each file meanwhile.
    base::Result<void> survey();
    // Returns nothing at the end, or while no line has come.
    std::optional<MapInput> next();
    // Names the inputs that have changed since their outputs were made, and counts them.
    std::uint64_t report_outdated() const;

    bool has_ended() const { return lines_ ? lines_->has_ended() : has_ended_; }
    std::uint64_t known_left() const { return lines_ ? lines_->known_left() : known_left_; }
    bool knows_total() const { return !lines_ || lines_->knows_total(); }
    std::uint64_t skipped() const { return std::max(surveyed_skips_, skipped_); }
    // At the end: so many files that needed a run were no longer found.
    std::uint64_t vanished() const { return std::min(known_left_, unvisited_); }
    std::optional<base::Error> failure() const { return lines_ ? lines_->failure() : std::nullopt; }

private:
    base::Result<void> check_paths();
    base::Result<void> find_clash(bool ignores_case) const;
    bool has_output(const MapInput& input) const;
    bool needs_run(MapInput& input) const;

    const MapOptions& options_;
    std::string listed_;
    std::optional<InputFiles> files_;
    std::optional<InputLines> lines_;
    std::uint64_t known_left_ = 0;
    std::uint64_t unvisited_ = 0;  // with those that have an output
    std::uint64_t surveyed_skips_ = 0;
    std::uint64_t skipped_ = 0;  // at their turn: another map may have made their outputs by then
    bool has_ended_ = false;
};

}  // namespace jetway::cli
