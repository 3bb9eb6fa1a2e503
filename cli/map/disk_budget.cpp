#include "cli/map/disk_budget.h"

#include <algorithm>

namespace jetway::cli {

void DiskBudget::on_output(std::uint64_t input, std::uint64_t output) {
    constexpr std::size_t runs_max = 16;
    runs_.push_back({input, output});
    if (runs_.size() > runs_max) {
        runs_.pop_front();
    }
}

void DiskBudget::on_full(std::uint64_t input) {
    constexpr double output_max = 1e18;
    on_output(
        input,
        std::max(input, static_cast<std::uint64_t>(std::min(2 * output_of(input), output_max))));
}

// The largest recent output, and more for an input that is larger than the recent ones.
double DiskBudget::output_of(std::uint64_t input) const {
    if (runs_.empty()) {
        return static_cast<double>(input);
    }
    const std::uint64_t largest_input = std::ranges::max(runs_, {}, &Run::input).input;
    const auto output = static_cast<double>(std::ranges::max(runs_, {}, &Run::output).output);
    return largest_input == 0 || input <= largest_input
               ? output
               : output * static_cast<double>(input) / static_cast<double>(largest_input);
}

std::uint64_t DiskBudget::room_for(std::uint64_t input, const State& state) const {
    constexpr double count_max = 1e6;
    // Fetching ahead only saves time, so it has a wide margin until an output has been seen.
    const double margin = runs_.empty() && state.jobs.size() >= state.slots ? 4 : 1;
    auto left = static_cast<double>(state.free_bytes);
    for (const Job& job : state.jobs) {
        left -= static_cast<double>(job.to_receive) +
                (job.has_output ? 0 : margin * output_of(job.input));
    }
    const double each = std::max(1.0, static_cast<double>(input) + output_of(input));
    return static_cast<std::uint64_t>(
        std::clamp(left / each, state.jobs.empty() ? 1.0 : 0.0, count_max));
}

}  // namespace jetway::cli
