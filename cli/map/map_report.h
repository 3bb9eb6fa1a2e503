// MapReport: what `jetway map` prints. A terminal gets a progress bar, and a pipe a line for each input.
#pragma once

#include <map>
#include <set>

#include "cli/map/map_options.h"
#include "runtime/client/client.h"

namespace jetway::cli {

struct MapFailure {
    base::Error error{};
    std::string worker{};
    std::string host{};
    std::optional<std::string> detail{};  // empty unless the worker has opted in
};

struct MapTask {
    // A file that keeps changing runs so often.
    static constexpr int changes_max = 3;

    MapInput input{};
    std::uint64_t number = 0;
    std::vector<MapFailure> failures{};
    services::MapRule::Item item{};
    int changes = 0;  // of its file, during a run
    base::Instant ready_at{};
    bool may_have_run = false;
};

struct MapResult {
    std::string content{};  // if it has no output file
    bool is_empty = true;
};

class MapReport {
public:
    struct Progress {
        std::uint64_t left = 0;
        bool knows_total = false;
        std::uint64_t bytes = 0;
        std::size_t workers = 0;
        bool is_line_the_limit = false;
        const MapInput* straggler = nullptr;
        std::string straggler_worker{};
        base::Duration straggler_age{};
    };

    explicit MapReport(const MapOptions& options);

    void on_done(const MapTask& task, const std::string& worker, MapResult result);
    void on_again(const MapTask& task);
    void on_failed(const MapTask& task);
    void clear_bar();
    void remark(const std::string& line);
    bool is_bar_due(base::Instant now) const { return has_bar_ && now >= next_bar_; }
    void show(const Progress& progress, base::Instant now);
    bool has_failures() const { return failed_ > 0; }
    // Lists the failures, and returns the exit code.
    int finish(std::uint64_t skipped);
    // True while too many results wait for an earlier line.
    bool is_full() const;

private:
    // Inputs that have failed in the same way.
    struct Group {
        std::string inputs{};   // a line for each
        std::string reasons{};  // of the first one
    };

    bool is_worth_showing(const std::string& kind);
    void print_in_order(std::uint64_t number, std::string text);

    const MapOptions& options_;
    bool has_bar_;
    bool shows_bar_ = false;
    base::Instant began_ = base::never;  // when the first worker came
    base::Instant next_bar_{};
    std::uint64_t done_ = 0;
    std::uint64_t failed_ = 0;
    std::uint64_t listed_ = 0;
    std::map<std::string, Group> groups_;
    std::size_t listed_bytes_ = 0;
    std::set<std::string> shown_kinds_;
    std::uint64_t empty_ = 0;
    std::string first_empty_;
    bool has_usage_error_ = false;
    bool can_retry_ = false;
    bool has_bare_failure_ = false;
    std::map<std::uint64_t, std::string> early_;
    std::size_t early_bytes_ = 0;
    std::uint64_t next_number_ = 0;
};

}  // namespace jetway::cli
