// MapReport: what `jetway map` prints. A terminal gets a progress bar, and a pipe a line for each input.
#pragma once

#include <map>

#include "cli/map/map_inputs.h"
#include "runtime/client/client.h"

namespace jetway::cli {

struct MapFailure {
    base::Error error{};
    std::string worker{};
    std::string host{};
    std::optional<std::string> detail{};  // empty unless the worker has opted in
};

struct MapTask {
    MapInput input{};
    std::uint64_t number = 0;
    std::vector<MapFailure> failures{};
    std::uint64_t losses = 0;  // of its workers
    base::Instant queued_at{};
    bool may_have_run = false;
};

class MapReport {
public:
    struct Progress {
        std::uint64_t left = 0;
        bool knows_total = false;
        std::uint64_t bytes = 0;
        std::size_t workers = 0;
    };

    explicit MapReport(bool is_json);

    // `content` is the result of a task without an output file.
    void on_done(const MapTask& task, const std::string& worker, std::string content);
    void on_failed(const MapTask& task);
    void remark(const std::string& line);
    void show(const Progress& progress, base::Instant now);
    // Lists the failures, and returns true if there are none.
    bool finish(std::uint64_t skipped);
    // True while too many results wait for an earlier line.
    bool is_full() const;

private:
    void clear_bar();
    void print_in_order(std::uint64_t number, std::string text);

    bool is_json_;
    bool has_bar_;
    bool shows_bar_ = false;
    base::Instant began_ = base::never;  // when the first worker came
    base::Instant next_bar_{};
    std::uint64_t done_ = 0;
    std::uint64_t failed_ = 0;
    std::uint64_t listed_ = 0;
    std::string failures_;
    bool has_bare_failure_ = false;
    std::map<std::uint64_t, std::string> early_;
    std::size_t early_bytes_ = 0;
    std::uint64_t next_number_ = 0;
};

}  // namespace jetway::cli
