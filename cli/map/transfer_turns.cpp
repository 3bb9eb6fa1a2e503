#include "cli/map/transfer_turns.h"

#include <algorithm>
#include <utility>

namespace jetway::cli {

namespace {

// A file that has begun always has so much under way, or its worker would give it up.
constexpr std::uint64_t under_way_min = 16U << 10U;
// Only the end of a larger file meets the next one. Until then, TCP finds the rate by itself.
constexpr std::uint64_t paced_windows = 4;

std::uint64_t under_way(const Transfer& transfer) {
    return transfer.allowed - std::min(transfer.allowed, transfer.arrived);
}

}  // namespace

void TransferTurns::review(std::vector<Transfer*> transfers, base::Duration round_trip,
                           base::Instant now) {
    std::erase_if(transfers, [&](const Transfer* one) {  // a stalled one holds no others up
        return under_way(*one) > 0 &&
               now >= one->moved_at + std::chrono::seconds(2) + 4 * round_trip;
    });
    measure(transfers.empty(), round_trip, now);
    room_ = window_;
    for (const Transfer* one : transfers) {
        room_ -= std::min({room_, share_of(*one), under_way(*one)});
    }
    std::ranges::stable_sort(
        transfers, {}, [](const Transfer* one) { return std::pair(one->turn == 0, one->turn); });
    for (Transfer* one : transfers) {
        extend(*one, now);
    }
}

// A small file would end before a connection that was idle has reached the line's rate.
std::uint64_t TransferTurns::share_of(const Transfer& transfer) const {
    constexpr std::size_t small_files_at_once = 3;
    const bool is_small = transfer.size < paced_windows * window_;
    return window_ / std::max(width_, is_small ? small_files_at_once : 1);
}

void TransferTurns::extend(Transfer& transfer, base::Instant now) {
    if (transfer.allowed == transfer.size) {
        return;
    }
    const std::uint64_t due = std::min(transfer.size, transfer.arrived + share_of(transfer));
    const std::uint64_t lacking = due - std::min(due, transfer.allowed);
    const std::uint64_t granted = std::min(lacking, room_);
    room_ -= granted;
    if (transfer.turn == 0 && granted == 0) {
        has_refused_ = true;
        return;
    }
    transfer.turn = transfer.turn != 0 ? transfer.turn : ++turns_;
    transfer.moved_at = under_way(transfer) > 0 ? transfer.moved_at : now;
    const std::uint64_t allowed =
        std::min(transfer.size,
                 std::max({transfer.allowed + granted, transfer.arrived + under_way_min,
                           transfer.size - std::min(transfer.size, paced_windows * window_)}));
    const bool is_worth_telling = allowed == transfer.size || under_way(transfer) == 0 ||
                                  allowed - transfer.allowed >= share_of(transfer) / 32;
    transfer.allowed = is_worth_telling ? allowed : transfer.allowed;
}

Transfer TransferTurns::admit(std::uint64_t size, base::Instant now) {
    constexpr std::uint64_t negligible_bytes = 4'096;
    if (size <= negligible_bytes) {
        return {.size = size, .allowed = size, .turn = ++turns_, .moved_at = now};
    }
    Transfer transfer{.size = size};
    extend(transfer, now);
    return transfer;
}

// The window keeps the line busy while acknowledgements come in steps, and wait in its other queue.
void TransferTurns::measure(bool is_idle, base::Duration round_trip, base::Instant now) {
    using Seconds = std::chrono::duration<double>;
    constexpr std::uint64_t window_min = 128U << 10U;
    if (period_began_ == base::never || (arrived_ == 0 && is_idle)) {
        period_began_ = now;
    }
    const Seconds elapsed = now - period_began_;
    const Seconds window_time = 1.5 * round_trip + std::chrono::milliseconds(60);
    const double rate = static_cast<double>(arrived_) / std::max(elapsed, window_time).count();
    window_ = std::max({window_min, width_ * under_way_min,
                        static_cast<std::uint64_t>(std::max(rate, rate_) * window_time.count())});
    if (elapsed >= std::max(Seconds(1), 4 * window_time)) {
        if (std::exchange(has_refused_, false)) {
            end_period(rate);
        }
        rate_ = std::max(rate_, rate);
        period_began_ = now;
        arrived_ = 0;
    }
}

void TransferTurns::end_period(double rate) {
    constexpr double gain_min = 1.2;
    constexpr int trial_interval_max = 32;
    const bool is_trial = width_before_ > 0;
    if (is_trial && rate < gain_min * rate_) {
        // It ends up narrower than before, in case that suffices by now.
        width_ = std::max<std::size_t>(1, std::exchange(width_before_, 0) * 7 / 8);
        trial_interval_ = std::min(2 * trial_interval_, trial_interval_max);
        periods_since_trial_ = 0;
    } else if (is_trial || gain_min * rate < rate_ || ++periods_since_trial_ >= trial_interval_) {
        width_before_ = std::exchange(width_, 2 * width_);
        rate_ = rate;
    }
}

}  // namespace jetway::cli
