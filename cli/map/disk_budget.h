// DiskBudget: decides how many more inputs fit into a worker's $TMPDIR. It does no I/O.
//
// Each job needs room for its input and its output. The size of an output is known only afterwards,
// so it is estimated from the last ones.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

namespace jetway::cli {

class DiskBudget {
public:
    // A job that uses the disk, and will leave it by itself.
    struct Job {
        std::uint64_t input = 0;
        std::uint64_t to_receive = 0;
        bool has_output = false;
    };
    struct State {
        std::uint64_t free_bytes = 0;
        std::size_t slots = 1;  // so many commands run at once
        std::vector<Job> jobs{};
    };

    void on_output(std::uint64_t input, std::uint64_t output);
    // A command has found the disk full.
    void on_full(std::uint64_t input);
    // Without jobs, it is at least 1, because waiting would gain no room.
    std::uint64_t room_for(std::uint64_t input, const State& state) const;

private:
    struct Run {
        std::uint64_t input = 0;
        std::uint64_t output = 0;
    };

    double output_of(std::uint64_t input) const;

    std::deque<Run> runs_;  // the latest last
};

}  // namespace jetway::cli
