// WasteWatch: checks that a farm makes good use of its slots and its lines, and that `pools` tells the
// truth. It judges only times without faults, and only states that last.
#pragma once

#include <map>
#include <string>

#include "sim/workloads/workload.h"

namespace jetway::sim {

class WasteWatch {
public:
    static constexpr base::Duration interval = std::chrono::seconds(2);
    // The pool's workers at one machine, as the programs themselves know it.
    struct Workers {
        std::size_t slots = 0;
        std::size_t jobs = 0;
    };

    // `stage` must outlive this object.
    explicit WasteWatch(Stage& stage) : stage_(stage) {}

    // Call it in each `interval`. `waiting` counts the jobs that no handler has seen.
    void look(const std::map<HostId, Workers>& workers, std::size_t waiting);
    // So many more bytes have to reach a worker or a receiver.
    void expect_bytes(std::size_t bytes) { expected_bytes_ += bytes; }
    // True while jobs or answers cross the lines, unless they do so again and again.
    bool has_progress() const;
    // Call it when all jobs have ended.
    void review();

private:
    bool is_calm_since(base::Instant since) const;
    std::uint64_t arrived_bytes() const;
    std::size_t jobs_on_their_way(HostId worker) const;
    void note(bool is_wrong, const std::string& what);

    Stage& stage_;
    std::map<std::string, base::Instant> wrong_since_;
    base::Instant reviewed_at_{};
    base::Instant moved_at_{};
    std::uint64_t seen_bytes_ = 0;
    // These count from the last review.
    std::uint64_t earlier_bytes_ = 0;
    std::uint64_t expected_bytes_ = 0;
};

}  // namespace jetway::sim
