#include "cli/map/transfer_turns.h"

#include <algorithm>
#include <utility>

namespace jetway::cli {

namespace {

constexpr std::uint64_t window_min = 128U << 10U;
// A file that has begun always has so much under way, or its worker would give it up.
constexpr std::uint64_t under_way_min = 16U << 10U;
// Only the end of a larger file meets the next one. Until then, TCP finds the rate by itself.
constexpr std::uint64_t paced_windows = 4;
constexpr double gain_min = 1.2;  // a rate that grows less counts as unchanged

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
    std::uint64_t used = 0;
    bool is_paced = is_steady_ && window_ > window_min;
    for (const Transfer* one : transfers) {
        used += std::min(share_of(*one), under_way(*one));
        is_paced = is_paced && under_way(*one) <= window_;  // or else TCP sets its pace
    }
    make_room(used, is_paced, now - std::exchange(reviewed_at_, now));
    std::ranges::stable_sort(
        transfers, {}, [](const Transfer* one) { return std::pair(one->turn == 0, one->turn); });
    for (Transfer* one : transfers) {
        extend(*one, now);
    }
}

// The pace is the measured rate if the window is just full, and a quarter more if it is half full.
// Below that, the line would fall idle, so nothing waits for the pace.
void TransferTurns::make_room(std::uint64_t used, bool is_paced, Seconds elapsed) {
    const auto window = static_cast<double>(window_);
    const double pace = std::max(0.0, 1.5 * window - 0.5 * static_cast<double>(used));
    credit_ =
        std::clamp(credit_, -window / 4, window / 8) + pace * std::min(1.0, elapsed / window_time_);
    const auto room_below = [used](std::uint64_t limit) { return limit - std::min(limit, used); };
    room_ = is_paced ? std::clamp(static_cast<std::uint64_t>(std::max(0.0, credit_)),
                                  room_below(window_ / 2), room_below(2 * window_))
                     : room_below(window_);
}

// A small file would end before a connection that was idle has reached the line's rate.
std::uint64_t TransferTurns::share_of(const Transfer& transfer) const {
    constexpr std::size_t small_files_at_once = 2;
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
    if (is_worth_telling) {
        credit_ -= static_cast<double>(allowed - std::exchange(transfer.allowed, allowed));
    }
}

Transfer TransferTurns::admit(std::uint64_t size, base::Instant now) {
    constexpr std::uint64_t negligible_bytes = 4'096;
    if (size <= negligible_bytes) {
        return {.size = size, .allowed = size, .turn = ++turns_, .moved_at = now};
    }
    Transfer transfer{.size = size, .total_before = total_};
    extend(transfer, now);
    return transfer;
}

bool TransferTurns::is_left_behind(const Transfer& transfer) const {
    const std::uint64_t meanwhile = total_ - transfer.total_before;
    return transfer.size > window_min && transfer.arrived < transfer.size &&
           meanwhile > 2 * transfer.size &&
           meanwhile > std::max<std::size_t>(16, 4 * width_) * transfer.arrived;
}

// Until the rate is steady, the window has a margin that lets it grow.
void TransferTurns::measure(bool is_idle, base::Duration round_trip, base::Instant now) {
    using namespace std::chrono_literals;
    if (period_began_ == base::never || (arrived_ == 0 && is_idle)) {
        period_began_ = now;
    }
    const Seconds elapsed = now - period_began_;
    window_time_ = std::max<Seconds>(60ms, 1.5 * round_trip + (is_steady_ ? 10ms : 60ms));
    const double rate = static_cast<double>(arrived_) / std::max(elapsed, window_time_).count();
    const double line_rate = is_steady_ ? peak_rate_ : std::max(rate, peak_rate_);
    window_ = std::max({window_min, width_ * under_way_min,
                        static_cast<std::uint64_t>(line_rate * window_time_.count())});
    if (elapsed >= std::max(Seconds(1), 4 * window_time_)) {
        is_steady_ = rate < gain_min * peak_rate_;
        if (std::exchange(has_refused_, false)) {
            peak_rate_ = std::min(0.995 * peak_rate_, 1.5 * rate);  // the line may have slowed down
            end_period(rate);
        }
        rate_ = std::max(rate_, rate);
        peak_rate_ = std::max(peak_rate_, rate);
        period_began_ = now;
        arrived_ = 0;
    }
}

void TransferTurns::end_period(double rate) {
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
