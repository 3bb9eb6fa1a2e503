#include "router/streams/budget.h"

#include <bit>
#include <utility>

namespace jetway::streams {

namespace {

constexpr std::size_t piece_bytes_min = std::size_t{2} << 10U;
constexpr std::size_t piece_bytes_max = std::size_t{64} << 10U;
// A fast path gets larger pieces, as long as one of them takes no longer than this.
constexpr base::Duration large_piece_time = std::chrono::milliseconds(1);
constexpr std::size_t large_piece_bytes_max = std::size_t{256} << 10U;
// Draining leaves the path idle for one base round trip, so it costs at most 2 % of the rate.
constexpr int round_trips_between_drains = 50;
constexpr base::Duration drain_interval_min = std::chrono::milliseconds(500);
constexpr base::Duration loss_memory = std::chrono::seconds(30);
// It is short, so that rare keystrokes cost a copy nothing.
constexpr base::Duration interactive_time = std::chrono::milliseconds(10);
// A smaller limit makes queries faster still, but a copy could no longer fill a gigabit network.
constexpr std::size_t interactive_bytes_min = std::size_t{64} << 10U;
// On a longer path, that limit would be less than a gigabit network has in flight.
constexpr base::Duration interactive_round_trip_max = std::chrono::microseconds(500);
// Of the last eight rounds. A pool's occasional queries stay below it.
constexpr int small_rounds_min = 3;
constexpr std::size_t percent_beside_requests = 47;

}  // namespace

std::size_t Budget::limit() const {
    if (is_two_way_ && std::popcount(small_rounds_) >= small_rounds_min) {
        return bytes_ / 100 * percent_beside_requests;
    }
    if (is_two_way_ && !interactive_until_) {
        return std::min(2 * bytes_, ceiling_);
    }
    if (!interactive_until_ || bytes_ <= interactive_bytes_min ||
        base_round_trip_ > interactive_round_trip_max) {
        return bytes_;
    }
    // The share counts twice, because a short base round trip is mostly the routers' own work.
    const double share = 1 - std::chrono::duration<double>(tolerated) / target_delay();
    return std::max(interactive_bytes_min,
                    static_cast<std::size_t>(share * share * static_cast<double>(bytes_)));
}

void Budget::on_interactive(base::Instant now) {
    interactive_until_ = now + interactive_time;
    small_rounds_ |= 1U;
}

std::size_t Budget::piece_bytes() const {
    const auto large = static_cast<std::size_t>(
        static_cast<double>(bytes_) *
        (std::chrono::duration<double>(large_piece_time) / target_delay()));
    if (large > piece_bytes_max && path_.piece_bytes_max > piece_bytes_max && !interactive_until_) {
        return std::min({large, large_piece_bytes_max, path_.piece_bytes_max});
    }
    return std::clamp(bytes_ / 16, piece_bytes_min, piece_bytes_max);
}

void Budget::set_limits(const PathTraits& path, std::size_t spare_memory) {
    small_rounds_ = static_cast<std::uint8_t>(2 * small_rounds_ + (path.envelopes != path_.envelopes ? 1 : 0));
    path_ = path;
    const bool has_recovered = ceiling_ == bytes_max_;
    bytes_max_ = std::max(most, spare_memory);
    ceiling_ = has_recovered ? bytes_max_ : std::min(ceiling_, bytes_max_);
    bytes_ = std::min(bytes_, ceiling_);
}

std::size_t Budget::needed_for(const Round& round, base::Instant now) const {
    // These bytes were sent during the round before. Their acknowledgements may come in a burst.
    const std::chrono::duration<double> elapsed =
        std::max({now - round.began, round.previous, base_round_trip_});
    const double needed = static_cast<double>(round.delivered) * (target_delay() / elapsed) + least;
    return static_cast<std::size_t>(std::min(needed, static_cast<double>(ceiling_)));
}

void Budget::begin_round(std::size_t under_way, base::Instant now) {
    round_ = Round{.began = now,
                   .previous = under_way == 0 ? base::Duration{} : round_trip_,
                   .found_no_queue = std::exchange(has_drained_, false) || under_way == 0};
    if (under_way == 0) {
        to_drain_ = 0;
    }
}

void Budget::on_received(std::size_t bytes, std::size_t under_way, base::Instant now) {
    if (interactive_until_ && now >= *interactive_until_) {
        interactive_until_.reset();
    }
    if (to_drain_ > 0) {
        to_drain_ = std::min(to_drain_, under_way);  // streams may have ended
        to_drain_ -= std::min(to_drain_, bytes);
        has_drained_ = to_drain_ == 0;
    }
    if (!round_) {
        return;
    }
    round_->delivered += bytes;
    round_->was_limited = round_->was_limited || under_way >= std::min(bytes_, limit()) / 2;
    if (round_->was_limited && is_measured()) {
        needed_.front() = std::max(needed_.front(), needed_for(*round_, now));
        bytes_ = std::max(bytes_, needed_.front());
    }
}

void Budget::on_answer(base::Duration delay) {
    delay = std::max<base::Duration>(delay, std::chrono::microseconds(1));
    base_round_trip_ = is_measured() ? std::min(base_round_trip_, delay) : delay;
}

void Budget::end_round(std::size_t under_way, base::Instant now) {
    if (!round_) {
        return;
    }
    round_trip_ = now - round_->began;
    on_answer(round_trip_);
    ceiling_ = std::min(bytes_max_, ceiling_ + ceiling_ / 16);
    if (round_->reverse_bytes >= 4 * least) {
        two_way_until_ = now + 4 * round_trip_;
    }
    is_two_way_ = path_.has_bbr && base_round_trip_ > tolerated && now < two_way_until_;
    if (is_two_way_ && needed_.front() > needed_.back() / 2 * 3) {
        small_rounds_ = 0;  // the rate still grows, and must find its limit first
    }
    const bool is_late = round_trip_ > target_delay();
    if (round_->found_no_queue) {
        // The base rises only if we would starve, and not because of the other end's queue. Otherwise
        // senders would outbid each other. It rises in steps, because the link may just have stalled.
        if (is_late && round_->reverse_bytes < 4 * least) {
            base_round_trip_ = std::min(round_trip_ / 2, target_delay());
        }
        drain_at_ =
            now + std::max(drain_interval_min, round_trips_between_drains * base_round_trip_);
        return;  // with one message, it says nothing about the rate
    }
    if (round_->was_limited || is_late) {
        std::shift_right(needed_.begin(), needed_.end(), 1);
        // It sinks slowly, or the direction that has stumbled would lose its share of the delay.
        needed_.front() = std::max(needed_for(*round_, now), is_two_way_ && !is_late ? bytes_ / 32 * 31 : 0);
        bytes_ = *std::max_element(needed_.begin(), needed_.end());
    }
    if (round_trip_ > 2 * base_round_trip_ + tolerated && now >= drain_at_) {
        to_drain_ = under_way;
    }
}

void Budget::on_loss(base::Instant now) {
    if (now < settled_at_) {
        return;
    }
    bytes_ = std::max(least, bytes_ / 2);
    // A single gap also appears when frames move to another connection, and says nothing lasting.
    if (ceiling_ < bytes_max_ || now < settled_at_ + loss_memory) {
        ceiling_ = bytes_;
    }
    needed_.fill(bytes_);
    settled_at_ = now + 2 * round_trip_;
}

}  // namespace jetway::streams
